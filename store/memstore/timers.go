package memstore

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar"
)

// A timerChange is a call of SetTimer or CancelTimer.
type timerChange struct {
	key   claimKey
	timer *yekbar.HeldMessage // nil cancels the timer
}

// SetTimer implements storage.Session.
func (s session) SetTimer(ctx context.Context, h *yekbar.HeldMessage) error {
	return s.t.changeTimer(ctx, claimKey{h.Consumer, h.MessageID}, new(copyHeld(*h)))
}

// CancelTimer implements storage.Session.
func (s session) CancelTimer(ctx context.Context, consumer, messageID string) error {
	return s.t.changeTimer(ctx, claimKey{consumer, messageID}, nil)
}

// changeTimer locks the claim of a timer, and notes that COMMIT must store h. nil cancels the timer.
func (t *Tx) changeTimer(ctx context.Context, k claimKey, h *yekbar.HeldMessage) error {
	for {
		released, err := t.tryChangeTimer(k, h)
		if released == nil {
			return err
		}
		if _, err := t.s.await(ctx, released, nil); err != nil {
			return t.claimFailed(fmt.Errorf("memstore: change timer %q of %q: %w", k.messageID, k.consumer, err))
		}
	}
}

// tryChangeTimer is changeTimer without waiting. If another transaction has locked the claim, it
// returns a channel that is closed at the end of that lock.
func (t *Tx) tryChangeTimer(k claimKey, h *yekbar.HeldMessage) (released <-chan struct{}, _ error) {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	if err := t.usable(); err != nil {
		return nil, err
	}

	// The transaction that fires a timer has its lock already.
	switch f := t.s.flying[k]; {
	case f == nil:
		t.s.flying[k] = &flight{t, make(chan struct{})}
		t.lockedTimers = append(t.lockedTimers, k)
	case f.tx != t:
		return f.landed, nil
	}

	t.timers = append(t.timers, timerChange{k, h})
	return nil, nil
}

// unlockTimers releases the locks of changeTimer. The caller holds the lock of the store.
func (t *Tx) unlockTimers() {
	for _, k := range t.lockedTimers {
		t.land(k)
	}
}

// changeTimers makes a committed transaction's timers visible. The caller holds the lock.
func (s *backend) changeTimers(changes []timerChange) {
	for _, c := range changes {
		switch {
		case c.timer != nil:
			s.claims[c.key] = claim{state: yekbar.StateParked, at: s.now()}
			s.writeHeld(c.key, c.timer)
		case s.claims[c.key].state != yekbar.StateApplied:
			delete(s.claims, c.key)
			delete(s.held, c.key)
		}
	}
}
