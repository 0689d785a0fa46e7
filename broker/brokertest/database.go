package brokertest

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A database is a store in memory that can be made unreachable.
type database struct {
	*memtest.Store
	down     atomic.Bool           // every method returns ErrUnavailable
	holdFail atomic.Pointer[error] // what Hold and ParkAll return; nil: they hold the message
	holds    atomic.Int64          // calls of Hold and ParkAll
}

func newDatabase() *database { return &database{Store: memtest.New()} }

// reach returns an error while the database is unreachable.
func (d *database) reach() error {
	if d.down.Load() {
		return fmt.Errorf("%w: connection refused", yekbar.ErrUnavailable)
	}
	return nil
}

func (d *database) Attempt(ctx context.Context, cs []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) ([]yekbar.Claimed, error) {
	if err := d.reach(); err != nil {
		return nil, err
	}
	return d.Store.Attempt(ctx, cs, fn)
}

// beginHolding counts a call that stores messages, and returns its planned error.
func (d *database) beginHolding() error {
	d.holds.Add(1)
	if fail := d.holdFail.Load(); fail != nil {
		return *fail
	}
	return d.reach()
}

func (d *database) Hold(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (bool, error) {
	if err := d.beginHolding(); err != nil {
		return false, err
	}
	return d.Store.Hold(ctx, h, version)
}

func (d *database) ParkAll(ctx context.Context, messages []*yekbar.HeldMessage, wait time.Duration) ([]yekbar.Claimed, error) {
	if err := d.beginHolding(); err != nil {
		return nil, err
	}
	return d.Store.ParkAll(ctx, messages, wait)
}

func (d *database) EndStandIn(ctx context.Context, standInID string, own yekbar.Claim, conflict func(yekbar.Claimed) error) error {
	if err := d.reach(); err != nil {
		return err
	}
	return d.Store.EndStandIn(ctx, standInID, own, conflict)
}

func (d *database) TakeDue(ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
	if err := d.reach(); err != nil {
		return nil, err
	}
	return d.Store.TakeDue(ctx, consumer, limit, lease)
}

func (d *database) AddFailure(ctx context.Context, consumer, id, failure string) (storage.Attempts, error) {
	if err := d.reach(); err != nil {
		return storage.Attempts{}, err
	}
	return d.Store.AddFailure(ctx, consumer, id, failure)
}

func (d *database) Start(ctx context.Context, consumer, id string, within time.Duration) (storage.Attempts, error) {
	if err := d.reach(); err != nil {
		return storage.Attempts{}, err
	}
	return d.Store.Start(ctx, consumer, id, within)
}

func (d *database) ClearStart(ctx context.Context, consumer, id string) error {
	if err := d.reach(); err != nil {
		return err
	}
	return d.Store.ClearStart(ctx, consumer, id)
}

func (d *database) ClearAttempts(ctx context.Context, consumer, id string) error {
	if err := d.reach(); err != nil {
		return err
	}
	return d.Store.ClearAttempts(ctx, consumer, id)
}

// apply is the effect of a message.
func apply(tx *memstore.Tx, m *yekbar.Message) error {
	v, _ := tx.Get(m.ID)
	return tx.Put(m.ID, append(v, '|'))
}

// applyAlways is a handler that applies every message.
func applyAlways(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error { return apply(tx, m) }

// effects returns how often a message took effect.
func (d *database) effects(id string) int {
	v, _ := d.Get(id)
	return len(v)
}

// held returns the held messages, the oldest first.
func (d *database) held(e *env) []*yekbar.HeldMessage {
	var all []*yekbar.HeldMessage
	for h, err := range d.Held(e.ctx, yekbar.HeldFilter{}) {
		e.must(err, "reading the held messages")
		all = append(all, h)
	}
	slices.Reverse(all)
	return all
}

// wantAppliedOnce checks that each message took effect once.
func (e *env) wantAppliedOnce(d *database, ids ...string) {
	for _, id := range ids {
		if n := d.effects(id); n != 1 {
			e.fail("message %q took effect %d times, want once", id, n)
		}
	}
}

// wantNothingHeld checks that no message is parked or dead.
func (e *env) wantNothingHeld(d *database) {
	if held := d.held(e); len(held) > 0 {
		h := held[0]
		e.fail("message %q is held as %s (reason %s) after the errors %q, want no held message", h.MessageID, h.State, h.Reason, h.Errors)
	}
}
