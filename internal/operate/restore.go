package operate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/internal/words"
	"github.com/yekbar-go/yekbar/outbox"
)

// Restore takes discarded messages of a consumer back. With c.All, since selects
// those that were discarded after a time.
func (o *Operator) Restore(ctx context.Context, c Choice, since string, by yekbar.Actor) error {
	s, err := find[yekbar.RestoreStore](o, "keeps no discarded messages")
	if err != nil {
		return err
	}
	if _, err := o.Known(ctx, c.Consumer); err != nil {
		return err
	}
	return o.restoreEach(ctx, restoration{
		action: "restore", discardAction: "discard", of: words.ShellQuote(c.Consumer), outcome: "restored, as it was before it was discarded",
		do:       func(id string) error { return s.Restore(ctx, c.Consumer, id, by) },
		refusals: func(ids []string) (map[string]string, error) { return o.restoreRefusals(ctx, c.Consumer, ids) },
	}, c, since, by)
}

// OutboxRestore takes messages back that were discarded from the outbox.
func (o *Operator) OutboxRestore(ctx context.Context, c Choice, since string, by yekbar.Actor) error {
	q, err := o.outboxQueue()
	if err != nil {
		return err
	}
	s, ok := q.(outbox.RestoreQueue)
	if !ok {
		return fmt.Errorf("%w: this store's outbox keeps no discarded messages", yekbar.ErrUnsupported)
	}
	return o.restoreEach(ctx, restoration{
		action: "outbox-restore", discardAction: "outbox-discard", of: "the outbox", outcome: "restored; a relay sends it within seconds",
		do:       func(id string) error { return s.Restore(ctx, id, by) },
		refusals: func(ids []string) (map[string]string, error) { return o.outboxRestoreRefusals(ctx, ids) },
	}, c, since, by)
}

// A restoration says how to take back messages that were discarded.
type restoration struct {
	action, discardAction string // their names in the audit log
	of, outcome           string // for the output
	do                    func(id string) error
	// refusals says, by ID, why do would refuse messages. It changes nothing.
	refusals func(ids []string) (map[string]string, error)
}

func (o *Operator) restoreEach(ctx context.Context, how restoration, c Choice, since string, by yekbar.Actor) error {
	if since != "" && !c.All {
		return &UsageError{"--since requires --all"}
	}
	if err := errors.Join(c.check(), by.Validate()); err != nil {
		return err
	}
	r := newChangesJSON(how.action, c, by)
	ids := distinct(c.IDs)
	if c.All {
		var err error
		if ids, err = o.discardedSince(ctx, c.Consumer, how.discardAction, since); err != nil {
			return err
		}
	}
	if c.DryRun {
		return o.restoreTrial(how, ids, r)
	}
	if c.All && len(ids) > 0 {
		if err := o.confirm(c.Ask, how.action, len(ids), how.of); err != nil {
			return err
		}
	}
	var failed error
	for _, id := range ids {
		err := how.do(id)
		if errors.Is(err, yekbar.ErrNotDiscarded) {
			r.NotDone = append(r.NotDone, notDoneJSON{id, err.Error()})
			continue
		}
		if failed = err; failed != nil {
			break
		}
		r.Done = append(r.Done, id)
	}
	return errors.Join(o.changesText(ctx, r, c, change{action: how.action, outcome: how.outcome}, yekbar.ConsumerStatus{}), r.result(failed))
}

// discardedSince returns the messages that the audit log says were discarded
// since a time, the oldest first. It leaves out messages that were changed
// after that. action is the name of the discard in the audit log.
func (o *Operator) discardedSince(ctx context.Context, consumer, action, since string) ([]string, error) {
	s, err := o.store()
	if err != nil {
		return nil, err
	}
	now, err := o.Now(ctx)
	if err != nil {
		return nil, err
	}
	from, err := parseSince(since, now)
	if err != nil {
		return nil, err
	}
	var ids []string
	seen := map[string]bool{}
	for e, err := range s.Audit(ctx, yekbar.AuditFilter{Consumer: consumer}) { // newest first
		if err != nil {
			return nil, err
		}
		if e.At.Before(from) {
			break
		}
		if e.Consumer != consumer || e.MessageID == "" {
			continue
		}
		if !seen[e.MessageID] && e.Action == action && e.Detail != nil {
			ids = append(ids, e.MessageID)
		}
		seen[e.MessageID] = true
	}
	slices.Reverse(ids)
	return ids, nil
}

// parseSince reads an age such as 30m, or a time. "" is the zero time.
func parseSince(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if age, err := brokerurl.ParseDuration(text); err == nil && age >= 0 {
		return now.Add(-age), nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return at, &UsageError{"--since " + text + ": use an age such as 30m, or a time such as " + now.UTC().Format(time.RFC3339)}
	}
	return at, nil
}

// printUndo prints the command that takes discarded messages back: all that were
// discarded since a time, or those with the given IDs.
func (o *Operator) printUndo(all bool, since time.Time, ids []string, parts ...string) error {
	if all {
		// With whole seconds it would also choose messages that were discarded just before.
		return o.say("undo: %s", o.commandWith(parts, nil, "--all", "--since", since.UTC().Format(time.RFC3339Nano), "--reason", "TEXT"))
	}
	return o.say("undo: %s", o.commandWith(parts, ids, "--reason", "TEXT"))
}
