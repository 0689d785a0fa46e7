package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/described"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// An inbox that was pruned protects only its latest messages. A new subscription that begins
// at the broker's first message would apply all earlier ones again.

// inboxLook is how many messages are read at each end of an old subscription.
const inboxLook = 20

var errPrunedInbox = errors.New("old messages would take effect again")

// A neighbour is a source that sees the other subscriptions of its topic, as that of
// natsbroker does.
type neighbour interface {
	AcknowledgedByOthers(ctx context.Context, n int) (map[string][]*yekbar.Message, error)
}

// checkImportedInbox refuses the first start after an import if another subscription has
// acknowledged the coming messages, and only the later ones have claims.
func (w *Worker) checkImportedInbox(ctx context.Context) error {
	source, ok := w.source.(neighbour)
	if !ok || w.remembered.own.Import == (settings.Import{}) {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, 2*adviceTimeout)
	defer cancel()
	samples, err := source.AcknowledgedByOthers(asking, inboxLook)
	if err != nil { // the broker may not allow it
		w.log.Warn("whether the imported inbox has all messages that come again can't be checked", "error", err)
	}
	for _, other := range slices.Sorted(maps.Keys(samples)) {
		claimed, err := w.haveClaims(ctx, samples[other])
		if err != nil {
			return err
		}
		text := fmt.Sprintf("the subscription begins with messages that %q has acknowledged, and only the later ones are in the imported inbox", other)
		mend := "create the subscription again, with start_after=" + other
		switch first := slices.Index(claimed, true); {
		case first > 0 && !slices.Contains(claimed[first:], false):
			return fmt.Errorf("%w: %s. So %s. If the earlier ones were never applied, run: yekbar consumers confirm %s --identity --reason TEXT", errPrunedInbox, text, mend, words.ShellQuote(w.p.Name()))
		case first >= inboxLook: // the inbox also lacks recent messages, so it may be for rare ones
			w.warnings.Saw(w.log, yekbar.Warning{Text: text, Mend: "if the inbox was pruned, they take effect again: stop the worker, check your data, and " + mend})
		}
	}
	return nil
}

// haveClaims leaves out the messages without a usable ID.
func (w *Worker) haveClaims(ctx context.Context, ms []*yekbar.Message) (claimed []bool, _ error) {
	for _, m := range ms {
		claim, err := w.p.Identify(described.Strip(m))
		if err != nil {
			continue
		}
		has, err := w.claims.has(ctx, claim.MessageID)
		if err != nil {
			return nil, err
		}
		claimed = append(claimed, has)
	}
	return claimed, nil
}
