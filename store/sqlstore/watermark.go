package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/prune"
	"github.com/yekbar-go/yekbar/internal/run/gather"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

const (
	// mostWatermarks bounds the consumers of one transaction, and so the length of its statements.
	mostWatermarks = 1000
	// retryLockedEvery is the pause of a call whose row is locked, while it may not wait for the lock.
	retryLockedEvery = 250 * time.Millisecond
)

// A watermarkCall has the arguments of Watermark.
type watermarkCall struct {
	consumer  string
	retention time.Duration
}

// watermarkCalls joins simultaneous calls of Watermark, so that they share one transaction.
type watermarkCalls struct {
	gather.Group[watermarkCall, *consumerRow]

	// waiter is held by the one call that waits for a locked row. A process that freezes in its
	// transaction has locked the rows of all consumers, and a waiter for each would fill our pool.
	waiter sync.Mutex
}

// Watermark implements storage.Backend. Simultaneous calls share one transaction.
func (s *backend) Watermark(ctx context.Context, consumer string, retention time.Duration) (storage.Window, error) {
	c, err := s.moveWatermark(ctx, watermarkCall{consumer, retention})
	if err != nil {
		return storage.Window{}, fmt.Errorf("sqlstore: read the watermark of consumer %q: %w", consumer, err)
	}
	s.pruning.noteWatermark(c)
	return storage.Window{Watermark: c.pruning.Watermark, Now: c.now}, nil
}

// moveWatermark returns the consumer's row after the move.
func (s *backend) moveWatermark(ctx context.Context, call watermarkCall) (consumerRow, error) {
	if err := checkName("consumer", call.consumer, maxConsumer); err != nil {
		return consumerRow{}, err
	}

	// A worker with very old messages calls for each of them, and must not wait for other callers.
	movedAt := s.pruning.of(call.consumer).movedAt
	if time.Since(movedAt) < prune.JustNow {
		return s.moveOneWatermark(ctx, call)
	}

	for {
		// On Galera, a lock on another node shows only at COMMIT, as a transient error for all callers.
		c, err := s.watermarks.Ask(ctx, call, s.moveFreeWatermarks)
		switch {
		case err != nil && !errors.Is(err, yekbar.ErrTransient):
			return consumerRow{}, err
		case c != nil:
			return *c, nil
		case movedAt.IsZero(): // the row may be missing
			return s.moveOneWatermark(ctx, call)
		}

		if s.watermarks.waiter.TryLock() {
			break
		}
		if !wait.For(ctx, gather.UntilBeat(retryLockedEvery)) {
			return consumerRow{}, fmt.Errorf("another transaction has locked its row: %w", ctx.Err())
		}
	}
	defer s.watermarks.waiter.Unlock()
	return s.moveOneWatermark(ctx, call)
}

// moveOneWatermark waits for the consumer's row, or inserts it.
func (s *backend) moveOneWatermark(ctx context.Context, call watermarkCall) (c consumerRow, err error) {
	err = s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		if c, err = t.lockConsumer(call.consumer); err != nil {
			return false, err
		}
		c.pruning = c.pruning.Advance(c.now, call.retention)
		return true, t.setPruning(call.consumer, c.pruning)
	})
	return c, err
}

// moveFreeWatermarks returns a row for each call, or nil if that row is locked or missing. It waits
// for no row. So a consumer that is pruned or renamed holds up no other, and nothing can deadlock.
func (s *backend) moveFreeWatermarks(ctx context.Context, calls []watermarkCall) ([]*consumerRow, error) {
	var names []any
	for _, call := range calls[:min(len(calls), mostWatermarks)] {
		names = append(names, call.consumer)
	}

	moved := make([]*consumerRow, len(calls))
	err := s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		rows, err := t.lockFreeConsumers(names)
		if err != nil || len(rows) == 0 {
			return false, err
		}
		byName := make(map[string]*consumerRow, len(rows))
		for i, c := range rows {
			byName[c.name] = &rows[i]
		}

		for i, call := range calls {
			if c := byName[call.consumer]; c != nil {
				c.pruning = c.pruning.Advance(c.now, call.retention)
				moved[i] = c
			}
		}
		return true, t.setWatermarks(rows)
	})
	return moved, err
}

func (t *transaction) lockFreeConsumers(names []any) ([]consumerRow, error) {
	d := t.store.sql
	return query.All(t.Query, scanConsumer, query.Clauses(
		t.selectConsumers()+d.ByID(),
		"WHERE consumer_name IN ("+sqltext.Marks(len(names))+")",
		d.SkipLocked(),
	), names...)
}

// setWatermarks writes rows that the transaction has locked. Its INSERT inserts nothing. It is the
// one way to give many rows different values that all databases have.
func (t *transaction) setWatermarks(rows []consumerRow) error {
	d := t.store.sql
	columns := []string{"watermark", "watermark_called_at", "published_watermark", "published_at", "prunable_watermark"}
	var changes []string
	for _, column := range columns {
		changes = append(changes, column+" = "+d.NewValue(column))
	}

	var values []string
	var args []any
	for _, c := range rows {
		p, value := c.pruning, d.TimeValue
		values = append(values, "("+sqltext.Marks(1+len(columns))+")")
		args = append(args, c.name, value(p.Watermark), value(p.CalledAt), value(p.Published), value(p.PublishedAt), value(p.Prunable))
	}

	return t.Exec(query.Clauses(
		"INSERT INTO "+d.Table(schema.Consumers)+" (consumer_name, "+strings.Join(columns, ", ")+")",
		"VALUES "+strings.Join(values, ", "),
		d.OnConflict("consumer_name")+strings.Join(changes, ", "),
	), args...)
}

func (t *transaction) setPruning(consumer string, p storage.Pruning) error {
	value := t.store.sql.TimeValue
	return t.setConsumer(consumer,
		"first_seen = ?, watermark = ?, watermark_called_at = ?, published_watermark = ?, published_at = ?, prunable_watermark = ?",
		value(p.FirstSeen), value(p.Watermark), value(p.CalledAt), value(p.Published), value(p.PublishedAt), value(p.Prunable))
}
