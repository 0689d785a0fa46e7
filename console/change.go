package console

import (
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

// changeLimit is how long one change may take.
const changeLimit = 2 * time.Minute

// write runs a change. It goes on if the browser leaves, so that a replay is not cut in two.
func (v *visit) write(f func(context.Context) error) error {
	defer v.afterChange()
	return v.reads.inTurn(context.WithoutCancel(v.r.Context()), changeLimit, func(ctx context.Context) error {
		v.wrote = true
		return f(ctx)
	})
}

// A planner makes the plan that the command of the same name makes.
type planner func(context.Context) (*operate.Plan[operate.Changes], error)

// change is the route of all forms that change something. The address names the messages,
// because a form's fields can't carry every ID: browsers change line ends in them.
func (v *visit) change() error {
	if !v.user.Act {
		return v.forbidden(tr("change anything"))
	}
	if err := v.readSummary(); err != nil {
		return err
	}

	if err := v.makeChange(); err != nil {
		return v.showFormAgain(err)
	}
	return nil
}

func (v *visit) makeChange() error {
	var plan planner
	var err error
	switch pageOf(v.query) {
	case "consumer":
		return v.pause()
	case "message":
		plan, err = v.planOne()
	case "failures":
		plan, err = v.planCause()
	case "replay":
		v.oneOf(v.form, "action", "stop")
		plan = func(ctx context.Context) (*operate.Plan[operate.Changes], error) {
			return v.op.PlanStop(ctx, v.query.Get("batch"))
		}
	default:
		plan, err = v.planOutbox()
	}
	if err != nil {
		return err
	}

	// planCause has answered with a page that asks for a confirmation.
	if plan == nil {
		return nil
	}
	return v.apply(plan)
}

// actor returns the user and the reason of a change, or the first error in the form.
func (v *visit) actor() (yekbar.Actor, error) {
	by := yekbar.Actor{Name: v.user.Name, Reason: strings.TrimSpace(v.form.Get("reason"))}
	switch {
	case v.wrong != nil:
		return by, v.wrong
	case v.form.Get("action") == "":
		return by, v.refuse(v.t("Choose what to do."))
	case by.Reason == "" || len(by.Reason) > mostReason:
		return by, v.refuse(v.t("The audit log needs a reason, of at most {0} bytes.", mostReason))
	}
	return by, nil
}

// apply makes a plan and applies it. Then it leads the browser to the page that shows the result.
func (v *visit) apply(plan planner) error {
	by, err := v.actor()
	if err != nil {
		return err
	}

	var result operate.Changes
	err = v.write(func(ctx context.Context) error {
		p, err := plan(ctx)
		if err != nil {
			return err
		}
		result, err = p.Apply(ctx, by)
		return err
	})
	if err != nil {
		return err
	}

	isBulkReplay := result.Batch != "" && pageOf(v.query) == "failures"
	if isBulkReplay && v.hasBatch(result) {
		return v.redirect(href("replay", "batch", result.Batch))
	}
	if result.Changed == 0 && len(result.Skipped) > 0 {
		return v.whySkipped(result)
	}
	return v.showResult(result)
}

// whySkipped returns the error for a change that has skipped all its messages.
func (v *visit) whySkipped(r operate.Changes) error {
	// For a restore, the plan has only the error of the store.
	if v.form.Get("action") == "restore" {
		why := v.t("There is nothing to restore. It is no longer discarded, or its copy was erased or has expired.")
		return &refusal{http.StatusConflict, v.s("Nothing was changed"), why}
	}
	return r.Skipped[0].Why
}

// hasBatch reports whether a replay has a page. One that was sent twice has, although it
// changes nothing the second time.
func (v *visit) hasBatch(r operate.Changes) bool {
	return r.Changed > 0 || v.readBatch(r.Batch).Err == nil
}

// redirect doesn't use http.Redirect, which makes the address absolute: the console doesn't
// know the path under which the browser sees it.
func (v *visit) redirect(address string) error {
	v.w.Header().Set("Location", address)
	v.w.WriteHeader(http.StatusSeeOther)
	return nil
}

func (v *visit) pause() error {
	action := v.oneOf(v.form, "action", "pause", "resume")
	by, err := v.actor()
	if err != nil {
		return err
	}

	var result operate.Change
	err = v.write(func(ctx context.Context) error {
		p, err := v.op.PlanPause(ctx, v.query.Get("name"), action == "pause")
		if err == nil {
			result, err = p.Apply(ctx, by)
		}
		return err
	})
	if err != nil {
		return err
	}

	// The plan warns only if the consumer had that state already.
	return v.redirect(v.here("done", action, "skipped", len(result.Warnings)))
}

// planOne changes the message that the message page shows.
func (v *visit) planOne() (planner, error) {
	c := operate.Choice{Consumer: v.query.Get("consumer"), IDs: []string{v.query.Get("id")}}
	if c.Consumer == "" {
		return v.planOutbox()
	}

	action := v.oneOf(v.form, "action", "replay", "correct", "discard", "due", "restore", "done", "again", "drop")
	if action == "correct" && !v.user.SeeData {
		return nil, v.forbidden(tr("see the values of messages"))
	}
	v.knownConsumer("consumer")

	if action != "restore" {
		return func(ctx context.Context) (*operate.Plan[operate.Changes], error) {
			return v.planHeld(ctx, c, action)
		}, nil
	}

	// A discarded message is not read first, so the rule for unseen messages applies. If a
	// parameter is wrong, apply reports that instead.
	if v.wrong == nil && !v.mayChangeUnseen(c.Consumer, "") {
		return nil, v.forbidden(tr("decide about messages that may have taken effect"))
	}
	return func(ctx context.Context) (*operate.Plan[operate.Changes], error) {
		return v.op.PlanRestore(ctx, c, "")
	}, nil
}

// planHeld makes the plan of an action on one parked or dead message.
func (v *visit) planHeld(ctx context.Context, c operate.Choice, action string) (*operate.Plan[operate.Changes], error) {
	k, err := v.findKept(ctx, c.Consumer, c.IDs[0], 0, operate.Related{})
	if err != nil {
		return nil, err
	}

	// The plan changes only this version. So the rights are checked for the message that it changes.
	c.Version = k.Held.Version
	if string(c.Version) != v.form.Get("version") {
		return nil, &refusal{http.StatusConflict, v.s("Nothing was changed"), v.t("The message has changed since your page showed it. Look at it again.")}
	}

	// "done" always decides that a call was made. "due" only brings an attempt forward.
	decidesUnclear := action == "done" || (action != "due" && k.unclear())
	if decidesUnclear && !v.user.ActOnUnclear {
		return nil, v.forbidden(tr("decide about messages that may have taken effect"))
	}

	options := operate.ReplayOptions{EvenIfApplied: yekbar.MayRepeat(k.Held.Reason)}
	switch action {
	case "discard":
		return v.op.PlanDiscard(ctx, c)
	case "due":
		return v.op.PlanDue(ctx, c)
	case "done":
		return v.op.PlanDone(ctx, c, v.content("answer"))
	case "again":
		return v.op.PlanAgain(ctx, c, operate.AgainOptions{NewKey: v.form.Has("new-key")})
	case "drop":
		return v.op.PlanDrop(ctx, c)
	case "correct":
		options.Correction = &operate.Correction{File: v.content("payload"), AsIs: v.form.Has("as-is")}
		if options.Correction.File == nil {
			return nil, v.refuse(v.t("The new payload is empty."))
		}

		// The plan checks this too, but its error names the flags of the command.
		if _, err := options.Correction.Replace(k.Held.Message.Payload); err != nil {
			return nil, v.refuse(v.t("The new payload has a mistake: {0}.", v.told(err.Error())))
		}
	}

	// The actions "replay" and "correct" both end in a replay.
	if options.EvenIfApplied && !v.form.Has("even-if-applied") {
		return nil, v.refuse(v.t("To replay it, tick “{0}”.", v.s("Replay it even though it may take effect twice")))
	}
	return v.op.PlanReplay(ctx, c, options)
}

// content returns the form's file, or else the text of a field, or nil.
func (v *visit) content(field string) []byte {
	if file, _, err := v.r.FormFile("file"); err == nil {
		defer file.Close()
		if data, _ := io.ReadAll(file); len(data) > 0 { // it is in memory
			return data
		}
	}
	if text := v.form.Get(field); text != "" {
		return []byte(unixLines(text))
	}
	return nil
}

// unixLines restores the text of a field. Browsers send each line end as CRLF.
func unixLines(text string) string { return strings.ReplaceAll(text, "\r\n", "\n") }

// planOutbox changes the message in the address, or those that the list has selected.
func (v *visit) planOutbox() (planner, error) {
	action := v.oneOf(v.form, "action", "retry", "discard", "restore")
	position := v.number("position")

	if action == "restore" {
		return func(ctx context.Context) (*operate.Plan[operate.Changes], error) {
			return v.op.PlanOutboxRestore(ctx, operate.Choice{IDs: []string{v.query.Get("id")}}, "")
		}, nil
	}

	var c operate.OutboxChoice
	choosesAll := v.form.Get("count") == "all" && !v.form.Has("selected")
	switch {
	case v.query.Has("position"):
		c.Positions = []int64{position}

	case action == "retry" && choosesAll:
		stats := v.readOutbox()()
		if stats.Err != nil {
			return nil, stats.Err
		}
		if stats.Value.MoreDead {
			return nil, v.refuse(v.t("One action changes at most {0} messages. Use {1}.", mostPerPlan, v.command(operate.Run("outbox retry").With("--all").WithReason())))
		}
		c = operate.OutboxChoice{All: true, Topic: v.query.Get("topic"), Key: v.query.Get("key")}

	default:
		c.Positions = v.positions()
	}

	return func(ctx context.Context) (*operate.Plan[operate.Changes], error) {
		if action == "discard" {
			return v.op.PlanOutboxDiscard(ctx, c)
		}
		return v.op.PlanOutboxRetry(ctx, c)
	}, nil
}
