package memstore

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/deepcopy"
	"github.com/yekbar-go/yekbar/internal/records/heldcopy"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

func (q *outboxQueue) Rows(ctx context.Context, f outboxtable.Filter) iter.Seq2[*outboxtable.Row, error] {
	return func(yield func(*outboxtable.Row, error) bool) {
		o, err := q.lock(ctx, "rows")
		if err != nil {
			yield(nil, err)
			return
		}
		var rows []outboxtable.Row
		for _, row := range o.rows {
			inState := is(f.State, row.State)
			if f.State == outboxtable.Scheduled {
				inState = row.State == outboxtable.Waiting && row.Due.After(q.now())
			}
			if is(f.Topic, row.Message.Topic) && is(f.OrderingKey, row.Message.OrderingKey) && inState && row.Position > f.After {
				r := row.Row
				r.Message = deepcopy.Message(r.Message)
				r.Errors = slices.Clone(r.Errors)
				r.Held = row.State == outboxtable.Waiting && o.waits(row)
				if key := o.keys[r.Message.OrderingKey]; r.Held && key != nil && !key.manual {
					r.Due = key.due
				}
				rows = append(rows, r)
			}
		}
		q.mu.Unlock()
		slices.SortFunc(rows, func(a, b outboxtable.Row) int { return cmp.Compare(a.Position, b.Position) })
		for _, row := range first(rows, f.Limit) {
			if !yield(&row, nil) {
				return
			}
		}
	}
}

// Heads implements outboxtable.Queue.
func (q *outboxQueue) Heads(ctx context.Context, f outboxtable.Filter) iter.Seq2[*outboxtable.Row, error] {
	return func(yield func(*outboxtable.Row, error) bool) {
		for r, err := range q.Rows(ctx, f) {
			if err == nil {
				r.Size = len(r.Message.Payload)
				r.Message.Payload = nil
				r.Message.Header = nil
			}
			if !yield(r, err) {
				return
			}
		}
	}
}

// StatsUpTo implements outboxtable.Queue.
func (q *outboxQueue) StatsUpTo(ctx context.Context, limit int) (outboxtable.Stats, error) {
	s, err := q.Stats(ctx)
	for _, n := range []*int64{&s.Waiting, &s.Scheduled, &s.Retrying, &s.Dead, &s.HeldKeys} {
		*n = min(*n, int64(limit))
	}
	return s, err
}

func (q *outboxQueue) Retry(ctx context.Context, position int64, version yekbar.Version, by yekbar.Actor) error {
	return q.change(ctx, audit.OutboxRetry, position, version, by, func(o *outboxTables, row *outboxRow, _ *yekbar.AuditEntry) error {
		due := row.State == outboxtable.Waiting && !row.scheduled()
		row.State = outboxtable.Waiting
		row.Attempts = 0
		row.Errors = nil
		row.Due = time.Time{}
		switch {
		case o.keys[row.Message.OrderingKey] != nil:
			listed := due && !row.held // a relay may have it, and would go on without it
			o.hold(row, false, q.now())
			row.held = !listed
		case !due:
			row.Due = q.now()
		}
		return nil
	})
}

func (q *outboxQueue) Discard(ctx context.Context, position int64, version yekbar.Version, by yekbar.Actor) error {
	return q.change(ctx, audit.OutboxDiscard, position, version, by, func(o *outboxTables, row *outboxRow, e *yekbar.AuditEntry) error {
		if err := heldcopy.Keep(e, &yekbar.HeldMessage{MessageID: row.Message.ID, Message: row.Message, Fingerprint: row.Message.Fingerprint()}); err != nil {
			return err
		}
		o.release(row)
		o.remove(position)
		return nil
	})
}

// Restore implements outboxtable.Queue.
func (q *outboxQueue) Restore(ctx context.Context, messageID string, by yekbar.Actor) error {
	if err := by.Validate(); err != nil {
		return err
	}
	o, err := q.lock(ctx, audit.OutboxRestore)
	if err != nil {
		return err
	}
	defer q.mu.Unlock()
	for _, e := range slices.Backward(q.audit) {
		if e.MessageID != messageID || !audit.Of(e.Action).MovesOutgoing() {
			continue
		}
		if e.Detail == nil { // restored, erased or expired
			break
		}
		h, err := heldcopy.Decode(slices.Clone(e.Detail))
		if err != nil {
			return err
		}
		o.last++
		o.insert([]*outboxRow{{Row: outboxtable.Row{
			Position: o.last, Lane: outboxtable.Lane{Number: outboxtable.LaneOf(&h.Message)}, Message: h.Message, State: outboxtable.Waiting, AddedAt: q.now(),
		}}}, q.now())
		(*backend)(q).log(yekbar.AuditEntry{Action: audit.OutboxRestore, MessageID: messageID, By: by})
		q.outbox.bell.Ring()
		return nil
	}
	return fmt.Errorf("memstore: outbox-restore: message %q: %w", messageID, yekbar.ErrNotDiscarded)
}

// change changes a row that was not sent, and records that in the audit log.
func (q *outboxQueue) change(ctx context.Context, action string, position int64, version yekbar.Version, by yekbar.Actor, fn func(*outboxTables, *outboxRow, *yekbar.AuditEntry) error) error {
	if err := by.Validate(); err != nil {
		return err
	}
	o, err := q.lock(ctx, action)
	if err != nil {
		return err
	}
	defer q.mu.Unlock()
	row := o.rows[position]
	if row == nil || row.State == outboxtable.Sent {
		return fmt.Errorf("memstore: position %d: %w", position, outboxtable.ErrNoRow)
	}
	if version != storage.AnyVersion && version != row.Version() {
		return fmt.Errorf("memstore: position %d: %w", position, yekbar.ErrChanged)
	}
	e := yekbar.AuditEntry{Action: action, MessageID: row.Message.ID, By: by}
	if err := fn(o, row, &e); err != nil {
		return err
	}
	(*backend)(q).log(e)
	q.outbox.bell.Ring()
	return nil
}
