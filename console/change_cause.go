package console

import (
	"cmp"
	"context"
	"html/template"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/reasons"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

// planCause changes messages of one cause: those that the form's page has counted. It
// returns no plan if it has answered with a page that asks for a confirmation.
func (v *visit) planCause() (planner, error) {
	form := v.form
	action := v.oneOf(form, "action", "replay", "discard", "due", "restore")
	c := operate.Choice{Consumer: v.query.Get("of"), All: true, Cause: v.askedCause(), Positions: v.positions()}
	c.HeldAs = v.oneOf(v.query, "held-as", reasons.Names()...)
	pace, _ := strconv.Atoi(v.oneOf(form, "pace", "0", "5", "20")) // each of the three is valid
	v.knownConsumer("of")
	if v.wrong != nil {
		return nil, v.wrong
	}

	// A replay needs the batch ID from its page. With that ID, a form that is sent twice replays
	// its messages once.
	namesCause := c.Consumer != "" && c.Cause != "" && v.query.Has("held-as")
	lacksBatch := action == "replay" && form.Get("batch") == ""
	if !namesCause || lacksBatch {
		return nil, v.refuse(v.t("The form can’t be read. Open the page again."))
	}

	if action != "due" && !v.mayChangeUnseen(c.Consumer, c.HeldAs) {
		return nil, v.forbidden(tr("decide about messages that may have taken effect"))
	}

	if action == "discard" && !form.Has("confirmed") {
		return nil, v.askToDiscard()
	}

	return func(ctx context.Context) (*operate.Plan[operate.Changes], error) {
		switch action {
		case "discard":
			return v.op.PlanDiscard(ctx, c)
		case "due":
			return v.op.PlanDue(ctx, c)
		case "restore":
			return v.op.PlanRestore(ctx, c, "")
		}
		return v.op.PlanReplay(ctx, c, operate.ReplayOptions{Pace: pace, Batch: form.Get("batch")})
	}, nil
}

// A discardPage asks the person to confirm that the messages of a cause are discarded.
type discardPage struct {
	Consumer  string
	Cause     template.HTML
	Messages  int
	Positions string // as writePositions writes them
	Count     string // the choice that is preselected
}

// askToDiscard answers the form of a cause with a discardPage. That form was filled in for a
// replay, so its reason and the size of its trial are left behind.
func (v *visit) askToDiscard() error {
	positions, ok := v.offeredPositions()
	if !ok {
		return v.refuse(v.t("The form can’t be read. Open the page again."))
	}

	consumer := v.query.Get("of")
	dead := v.readFailures(yekbar.StateDead, consumer)()
	if dead.Err != nil {
		return dead.Err
	}

	p := discardPage{Consumer: consumer, Messages: len(positions), Positions: writePositions(positions), Count: v.form.Get("count")}
	if p.Count == "selected" || p.Count == v.form.Get("trial") {
		p.Count = "all"
	}

	// If the messages have left in the meantime, only their reason is known.
	p.Cause = v.causeName(v.query.Get("held-as"), "")
	askedCause := v.askedCause()
	for _, g := range dead.Value.Groups {
		if v.isChosenCause(g, askedCause) {
			p.Cause = v.groupName(g)
		}
	}

	v.tab = "failures"
	return v.render("discard", v.s("Discard"), p)
}

// mayChangeUnseen reports whether the user may replay, discard or restore messages without
// looking at each. For effects that needs ActOnUnclear, because some calls may have been made.
func (v *visit) mayChangeUnseen(consumer, heldAs string) bool {
	c := v.counted(consumer)
	mayBeUnclear := yekbar.MayRepeat(heldAs) || c == nil || c.Effect
	return v.user.ActOnUnclear || (v.user.Act && !mayBeUnclear)
}

// positions returns the positions that the form chooses, the oldest first. If it chooses
// none, it sets v.wrong.
func (v *visit) positions() []int64 {
	form := v.form
	count := v.oneOf(form, "count", "selected", "10", "100", "all")
	all, ok := v.offeredPositions()
	switch {
	case (count == "selected") != form.Has("selected"):
		v.wrong = cmp.Or(v.wrong, v.refuse(v.t("To change single messages, tick them and choose “Selected”. For any other choice, tick none.")))
	case !ok:
		v.wrong = cmp.Or(v.wrong, v.refuse(v.t("The form must name between 1 and {0} messages. Open the page again.", mostPerPlan)))
	}
	if n, err := strconv.Atoi(count); err == nil {
		all = all[:min(n, len(all))]
	}
	return all
}

// offeredPositions returns the ticked positions, or else all that the form's page has counted.
func (v *visit) offeredPositions() (all []int64, ok bool) {
	if v.form.Has("selected") {
		return readPositions(strings.Join(v.form["selected"], ","))
	}
	return readPositions(v.form.Get("positions"))
}
