package console

import (
	"context"
	"html/template"
	"maps"
	"slices"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

// lossesShown is how many losses of a consumer the overview names. The checks have all.
const lossesShown = 3

func (v *visit) readLosses() func() part[[]operate.Loss] {
	return read(v, usual, func(ctx context.Context) ([]operate.Loss, error) { return v.op.Losses(ctx, "") }, "losses")
}

// lossNeeds returns one need for each consumer whose broker has lost messages.
func (v *visit) lossNeeds(open []operate.Loss) (all []need) {
	byConsumer := map[string][]operate.Loss{}
	for _, l := range open {
		byConsumer[l.Consumer] = append(byConsumer[l.Consumer], l)
	}

	for _, name := range slices.Sorted(maps.Keys(byConsumer)) {
		own := byConsumer[name]
		var text template.HTML
		for _, l := range own[:min(len(own), lossesShown)] {
			text += v.told(l.Text) + ". "
		}
		if len(own) > lossesShown {
			text += "… "
		}
		text += v.t("Have them sent again, or repair your data. Then run:") + " " + v.command(operate.ConfirmLoss(name))

		all = append(all, need{
			rank: rankUnknown, Class: "dead", Icon: "warn",
			Title:  v.t("The broker has lost messages of {0}", name),
			Text:   text,
			Since:  v.since(own[0].At),
			button: button{v.s("See the checks"), href("checks")},
		})
	}
	return all
}
