package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
)

// A change is what a command does to each message of a Choice.
type change struct {
	action string // its name in the audit log
	// question begins the question before All is carried out. Default: action.
	question string
	state    yekbar.State // of the messages that it changes; "": parked and dead
	outcome  string       // printed after the ID of a changed message
	due      bool         // workers handle the changed messages at once
	// leaveOut reports whether All leaves out messages with this reason; nil: none.
	leaveOut func(reason string) bool
	// check may refuse a message that was named, or add notes; may be nil.
	check func(context.Context, *yekbar.HeldMessage, *chosen) error
	// checkOneOfAll is called right before do for a message that All has chosen, and in a
	// dry run. A *NotFoundError leaves the message as it is. May be nil.
	checkOneOfAll func(ctx context.Context, id string) error
	do            func(ctx context.Context, s yekbar.OperatorStore, id string) error
	// printUndo prints the command that undoes the change; nil: there is none.
	printUndo func(done []string) error
}

// Discard gives up on dead messages. Their claims stay, and the audit log keeps
// copies.
func (o *Operator) Discard(ctx context.Context, c Choice, by yekbar.Actor) error {
	began, err := o.Now(ctx)
	if err != nil {
		return err
	}
	return o.changeEach(ctx, change{
		action: "discard", state: yekbar.StateDead, outcome: "discarded",
		do: func(ctx context.Context, s yekbar.OperatorStore, id string) error {
			return s.Discard(ctx, c.Consumer, id, by)
		},
		printUndo: func(done []string) error { return o.printUndo(c.All, began, done, "dead", "restore", c.Consumer) },
	}, c, by)
}

// MakeDue makes parked messages due now.
func (o *Operator) MakeDue(ctx context.Context, c Choice, by yekbar.Actor) error {
	return o.changeEach(ctx, change{
		action: "due", state: yekbar.StateParked, outcome: "due now", due: true,
		do: func(ctx context.Context, s yekbar.OperatorStore, id string) error {
			return s.MakeDue(ctx, c.Consumer, id, by)
		},
	}, c, by)
}

// changesJSON is the JSON result of a command that changes several messages.
type changesJSON struct {
	Action   string        `json:"action"`
	Consumer string        `json:"consumer"`
	By       string        `json:"by"`
	Reason   string        `json:"reason"`
	DryRun   bool          `json:"dry_run,omitempty"`
	Chosen   []string      `json:"chosen,omitempty"` // with DryRun: the messages that would be changed
	Done     []string      `json:"done"`
	NotDone  []notDoneJSON `json:"not_done"`
	Order    []orderJSON   `json:"order"`
	// LeftOut counts the messages that --all leaves out, by reason.
	LeftOut map[string]int `json:"left_out"`

	hasKeys bool // one of the messages has an ordering key
}

type notDoneJSON struct {
	MessageID string `json:"message_id"`
	Error     string `json:"error"`
}

type orderJSON struct {
	MessageID string   `json:"message_id"`
	Warning   bool     `json:"warning"` // the message, or a later one of its key, may have been applied
	Notes     []string `json:"notes"`
}

func newChangesJSON(action string, c Choice, by yekbar.Actor) *changesJSON {
	return &changesJSON{
		Action: action, Consumer: c.Consumer, By: by.Name, Reason: by.Reason, DryRun: c.DryRun,
		Done: []string{}, NotDone: []notDoneJSON{}, Order: []orderJSON{}, LeftOut: map[string]int{},
	}
}

// changeEach changes the messages of a choice one by one. If somebody else has
// changed a message since it was chosen, it goes on with the next one.
func (o *Operator) changeEach(ctx context.Context, ch change, c Choice, by yekbar.Actor) error {
	if err := errors.Join(c.check(), by.Validate()); err != nil {
		return err
	}
	s, err := o.store()
	if err != nil {
		return err
	}
	consumer, err := o.Known(ctx, c.Consumer)
	if err != nil {
		return err
	}
	r := newChangesJSON(ch.action, c, by)
	messages, err := o.choose(ctx, s, ch, c, r)
	if err != nil {
		return err
	}
	check := func(id string) error {
		if !c.All || ch.checkOneOfAll == nil {
			return nil
		}
		return ch.checkOneOfAll(ctx, id)
	}
	if c.DryRun {
		var changed []chosen
		for _, m := range messages {
			if err := check(m.id); errors.As(err, new(*NotFoundError)) {
				r.NotDone = append(r.NotDone, notDoneJSON{m.id, err.Error()})
			} else if changed = append(changed, m); err != nil {
				return err
			}
		}
		return errors.Join(o.dryRunText(r, changed), r.result(nil))
	}
	if c.All && len(messages) > 0 {
		if err := o.confirm(c.Ask, cmp.Or(ch.question, ch.action), len(messages), words.ShellQuote(c.Consumer)); err != nil {
			return err
		}
	}
	var failed error
	for _, m := range messages {
		r.hasKeys = r.hasKeys || m.hasKey
		err := check(m.id)
		if err == nil {
			err = ch.do(yekbar.IfVersion(ctx, m.version), s, m.id)
		}
		if errors.Is(err, yekbar.ErrNotHeld) {
			err = o.changedMeanwhile(ctx, ch.state, c.Consumer, m.id)
		}
		if missing := (*NotFoundError)(nil); errors.As(err, &missing) {
			r.NotDone = append(r.NotDone, notDoneJSON{m.id, err.Error()})
			continue
		}
		if err != nil && len(r.Done) > 0 {
			err = fmt.Errorf("%s done, then: %w", words.Plural(len(r.Done), "message", "messages"), err)
		}
		if failed = err; failed != nil {
			break
		}
		r.Done = append(r.Done, m.id)
		if len(m.notes) > 0 {
			r.Order = append(r.Order, orderJSON{m.id, m.warning, m.notes})
		}
	}
	if len(r.Done) == 0 && len(r.NotDone) == 1 && failed == nil && !c.All {
		return &NotFoundError{r.NotDone[0].Error}
	}
	return errors.Join(o.changesText(ctx, r, c, ch, consumer), r.result(failed))
}

// changedMeanwhile says what became of a message after it was chosen.
func (o *Operator) changedMeanwhile(ctx context.Context, state yekbar.State, consumer, id string) error {
	h, err := o.held(ctx, state, consumer, id)
	if err != nil {
		return err
	}
	return notFound("message %q of consumer %q was changed after it was chosen. Look at it again: %s", id, consumer, o.command(string(h.State), "show", consumer, id))
}

// result returns the error that decides the exit status.
func (r *changesJSON) result(failed error) error {
	return partError(len(r.Done)+len(r.Chosen), len(r.NotDone), failed)
}

// partError returns failed, or an error that says how many of the named messages were
// not changed.
func partError(done, missing int, failed error) error {
	switch {
	case failed != nil:
		return failed
	case missing > 0 && done == 0:
		return &NotFoundError{"nothing was changed"}
	case missing > 0:
		return &PartError{fmt.Sprintf("%d of %d messages were not changed", missing, done+missing)}
	}
	return nil
}
