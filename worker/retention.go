package worker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// claimWindow is a copy of what the database says about deleted claims. It has
// all claims since the watermark. Older ones may have been deleted.
type claimWindow struct {
	store yekbar.RetentionStore // nil: no claims are deleted
	p     claimOwner

	mu     sync.Mutex
	last   yekbar.Window
	readAt time.Time // by this machine's clock
}

func newClaimWindow(store yekbar.RetentionStore, p claimOwner) *claimWindow {
	return &claimWindow{store: store, p: p}
}

func (x *claimWindow) set(v yekbar.Window) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.last, x.readAt = v, time.Now()
}

// now returns the watermark as last read, and the approximate time of the
// database's clock. ok is false if it was never read.
func (x *claimWindow) now() (watermark, now time.Time, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.last.Watermark, x.last.Now.Add(time.Since(x.readAt)), !x.readAt.IsZero()
}

// age returns how long ago the watermark was read.
func (x *claimWindow) age() time.Duration {
	x.mu.Lock()
	defer x.mu.Unlock()
	return time.Since(x.readAt)
}

// read moves the watermark forward, as the retention says, and reads the
// one that is in force.
func (x *claimWindow) read(ctx context.Context) error {
	if x.store == nil {
		return nil
	}
	v, err := x.store.Watermark(ctx, x.p.Name(), x.p.Retention())
	if err == nil {
		x.set(v)
	}
	return err
}

// mayBeTooOld reports whether a delivery may be older than the watermark. One that is
// younger than half the retention is not, and needs no query.
func (w *Worker) mayBeTooOld(j *job) bool {
	stamped, ok := j.d.(broker.Stamped)
	if !ok || w.can.Retention == nil || w.can.Operator == nil || stamped.ReceivedAt().IsZero() {
		return false
	}
	received, keep := stamped.ReceivedAt(), w.p.Retention()
	watermark, now, ok := w.window.now()
	return !ok || received.Before(watermark) || (keep != yekbar.KeepForever && now.Sub(received) > keep/2)
}

// setAsideIfTooOld sets a message aside that the broker received before the
// watermark and that has no claim: its claim may have been deleted, so nobody
// knows whether it was applied.
func (w *Worker) setAsideIfTooOld(ctx context.Context, j *job) (v verdict, decided bool) {
	if !w.mayBeTooOld(j) || j.id() == "" || w.ignores(j) {
		return verdict{}, false
	}
	reading, cancel := recordContext(ctx)
	defer cancel()
	err := w.window.read(reading)
	received := j.d.(broker.Stamped).ReceivedAt()
	watermark, _, _ := w.window.now()
	if err == nil && !received.Before(watermark) {
		return verdict{}, false
	}
	c, known := yekbar.Claimed{}, false
	if err == nil {
		c, known, err = w.claims.findOf(ctx, j.id(), j.m)
	}
	switch conflict := j.storedClaim().Conflict(c); {
	case err != nil:
		return w.notRecorded(j, "read whether an old message was applied", err), true
	case !known:
	case c.State != yekbar.StateApplied || !c.At.Before(watermark):
		return verdict{}, false // the claim stays, and the consumer finds it
	case conflict != nil: // the claim may be deleted at any moment, so the consumer must not get the message
		return w.setAside(ctx, j, yekbar.ReasonConflict, conflict, yekbar.Attempts{Failed: 1}), true
	default:
		return w.succeeded(ctx, j, yekbar.Result{Outcome: yekbar.Duplicate, State: c.State}), true
	}
	why := fmt.Errorf("yekbar/worker: the broker received the message at %s; claims from before %s may have been deleted, so nobody knows whether it was applied: look at your data, then replay or discard it",
		received.UTC().Format(time.RFC3339), watermark.UTC().Format(time.RFC3339))
	return w.setAside(ctx, j, yekbar.ReasonBeyond, why, yekbar.Attempts{}), true
}
