package operate

import (
	"context"
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
	"github.com/yekbar-go/yekbar/outbox"
)

// An OutboxChoice says which messages of the outbox a command changes: some by
// their positions, or all dead ones.
type OutboxChoice struct {
	Positions  []int64
	All        bool   // instead of Positions
	Topic, Key string // with All: only those with this topic or ordering key; "": any
	Error      string // with All: only those whose last error matches; see matches
	DryRun     bool   // print the messages, and change nothing
	// Ask asks a person before All is carried out. Nil: nobody can answer.
	Ask func(question string) (yes bool, err error)
}

func (c OutboxChoice) check() error {
	switch {
	case c.All && len(c.Positions) > 0:
		return &UsageError{"--all and positions exclude each other"}
	case !c.All && len(c.Positions) == 0:
		return &UsageError{"which messages? Name their positions, or use --all for all dead ones"}
	case !c.All && (c.Topic != "" || c.Key != "" || c.Error != ""):
		return &UsageError{"--topic, --key and --error require --all"}
	}
	return nil
}

// An outboxChosen message is one that a command changes.
type outboxChosen struct {
	position  int64
	version   yekbar.Version // in which it was read
	message   yekbar.Message // only ID and Source
	lastError string
}

func newOutboxChosen(r *outbox.Row) outboxChosen {
	m := outboxChosen{position: r.Position, version: r.Version(), message: yekbar.Message{ID: r.Message.ID, Source: r.Message.Source}}
	if n := len(r.Errors); n > 0 {
		m.lastError = r.Errors[n-1]
	}
	return m
}

type outboxChangesJSON struct {
	Action  string              `json:"action"`
	By      string              `json:"by"`
	Reason  string              `json:"reason"`
	DryRun  bool                `json:"dry_run,omitempty"`
	Chosen  []int64             `json:"chosen,omitempty"` // with DryRun: the messages that would be changed
	Done    []int64             `json:"done"`
	NotDone []outboxNotDoneJSON `json:"not_done"`
}

type outboxNotDoneJSON struct {
	Position int64  `json:"position"`
	Error    string `json:"error"`
}

// result returns the error that decides the exit status.
func (r *outboxChangesJSON) result(failed error) error {
	return partError(len(r.Done)+len(r.Chosen), len(r.NotDone), failed)
}

// OutboxRetry has messages sent now, and resets their attempts.
func (o *Operator) OutboxRetry(ctx context.Context, c OutboxChoice, by yekbar.Actor) error {
	_, err := o.outboxChangeEach(ctx, "outbox-retry", "a relay sends it within seconds", c, by, outbox.OperatorQueue.Retry)
	return err
}

// OutboxDiscard deletes messages that were not sent. The audit log keeps copies.
func (o *Operator) OutboxDiscard(ctx context.Context, c OutboxChoice, by yekbar.Actor) error {
	began, err := o.Now(ctx)
	if err != nil {
		return err
	}
	ids, err := o.outboxChangeEach(ctx, "outbox-discard", "discarded; it is never sent", c, by, outbox.OperatorQueue.Discard)
	if o.JSON || len(ids) == 0 {
		return err
	}
	return errors.Join(err, o.printUndo(c.All, began, ids, "outbox", "restore"))
}

// outboxChangeEach changes the messages of a choice one by one. If a message no
// longer exists, it goes on with the next one. It returns the IDs of the changed
// messages.
func (o *Operator) outboxChangeEach(ctx context.Context, action, outcome string, c OutboxChoice, by yekbar.Actor, do func(outbox.OperatorQueue, context.Context, int64, yekbar.Actor) error) (ids []string, err error) {
	if err := errors.Join(c.check(), by.Validate()); err != nil {
		return nil, err
	}
	q, err := o.outboxOperator()
	if err != nil {
		return nil, err
	}
	r := &outboxChangesJSON{Action: action, By: by.Name, Reason: by.Reason, DryRun: c.DryRun, Done: []int64{}, NotDone: []outboxNotDoneJSON{}}
	messages, err := outboxChoose(ctx, q, c, r)
	if err != nil {
		return nil, err
	}
	if c.DryRun {
		return nil, errors.Join(o.outboxDryRunText(r, messages), r.result(nil))
	}
	if c.All && len(messages) > 0 {
		if err := o.confirm(c.Ask, action, len(messages), "the outbox"); err != nil {
			return nil, err
		}
	}
	var failed error
	for _, m := range messages {
		switch err := do(q, yekbar.IfVersion(ctx, m.version), m.position, by); {
		case errors.Is(err, yekbar.ErrChanged):
			text := fmt.Sprintf("message %q at position %d is no longer %s. Look at it again: %s", outboxID(&m.message), m.position, m.version, o.command("outbox", "show", fmt.Sprint(m.position)))
			r.NotDone = append(r.NotDone, outboxNotDoneJSON{m.position, text})
			continue
		case errors.Is(err, outbox.ErrNoRow):
			r.NotDone = append(r.NotDone, outboxNotDoneJSON{m.position, outboxNotWaiting(ctx, q, m.position).Error()})
			continue
		case err != nil && len(ids) > 0:
			failed = fmt.Errorf("%s done, then: %w", words.Plural(len(ids), "message", "messages"), err)
		default:
			failed = err
		}
		if failed != nil {
			break
		}
		r.Done, ids = append(r.Done, m.position), append(ids, m.message.ID)
	}
	if len(r.Done) == 0 && len(r.NotDone) == 1 && failed == nil && !c.All {
		return nil, &NotFoundError{r.NotDone[0].Error}
	}
	return ids, errors.Join(o.outboxChangesText(r, c, outcome), r.result(failed))
}

// outboxNotWaiting returns an error that says what became of a message that
// can't be changed.
func outboxNotWaiting(ctx context.Context, q outbox.OperatorQueue, position int64) error {
	r, err := outboxRow(ctx, q, position)
	if err != nil {
		return err
	}
	return alreadySent(r)
}

func alreadySent(r *outbox.Row) error {
	return notFound("message %q at position %d was sent at %s", outboxID(&r.Message), r.Position, words.Time(r.SentAt))
}

// outboxChoose returns the messages of a choice. If a named message doesn't
// exist, it is added to r.NotDone.
func outboxChoose(ctx context.Context, q outbox.OperatorQueue, c OutboxChoice, r *outboxChangesJSON) ([]outboxChosen, error) {
	var all []outboxChosen
	for _, position := range distinct(c.Positions) {
		row, err := outboxRow(ctx, q, position)
		switch missing := (*NotFoundError)(nil); {
		case errors.As(err, &missing):
			r.NotDone = append(r.NotDone, outboxNotDoneJSON{position, err.Error()})
		case err != nil:
			return nil, err
		case row.State == outbox.Sent:
			r.NotDone = append(r.NotDone, outboxNotDoneJSON{position, alreadySent(row).Error()})
		default:
			all = append(all, newOutboxChosen(row))
		}
	}
	if !c.All {
		return all, nil
	}
	for row, err := range q.Rows(ctx, outbox.Filter{Topic: c.Topic, OrderingKey: c.Key, State: outbox.Dead}) {
		if err != nil {
			return nil, err
		}
		if m := newOutboxChosen(row); matches(m.lastError, c.Error) {
			all = append(all, m)
		}
	}
	return all, nil
}

func (o *Operator) outboxDryRunText(r *outboxChangesJSON, messages []outboxChosen) error {
	r.Chosen = []int64{}
	for _, m := range messages {
		r.Chosen = append(r.Chosen, m.position)
	}
	if o.JSON {
		return o.printJSON(r)
	}
	errs := []error{o.outboxNotDoneText(r)}
	for _, m := range messages {
		errs = append(errs, o.say("%d  %s", m.position, words.ShellQuote(outboxID(&m.message))))
		if m.lastError != "" {
			errs = append(errs, o.say("    %s", o.cut(innermostFirst(m.lastError), 4)))
		}
	}
	return errors.Join(append(errs, o.dryRunEnd(r.Action, len(messages)))...)
}

func (o *Operator) outboxNotDoneText(r *outboxChangesJSON) error {
	var errs []error
	for _, n := range r.NotDone {
		errs = append(errs, o.note("not done: %s", words.Safe(n.Error)))
	}
	return errors.Join(errs...)
}

func (o *Operator) outboxChangesText(r *outboxChangesJSON, c OutboxChoice, outcome string) error {
	if o.JSON {
		return o.printJSON(r)
	}
	errs := []error{o.outboxNotDoneText(r)}
	if c.All {
		return errors.Join(append(errs, o.say("%s: %s", r.Action, words.Plural(len(r.Done), "message", "messages")))...)
	}
	for _, position := range r.Done {
		errs = append(errs, o.say("%d: %s", position, outcome))
	}
	return errors.Join(errs...)
}
