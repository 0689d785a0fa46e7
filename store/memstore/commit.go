package memstore

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/yekbar-go/yekbar"
)

// Commit commits a transaction that Begin returned. In a handler it fails, and
// the attempt fails too.
func (t *Tx) Commit(ctx context.Context) error {
	if err := t.checkMayEnd("Commit"); err != nil {
		return err
	}
	return t.commit(ctx)
}

// Rollback rolls back a transaction that Begin returned. In a handler it fails,
// and the attempt fails too.
func (t *Tx) Rollback() error {
	if err := t.checkMayEnd("Rollback"); err != nil {
		return err
	}
	t.rollback()
	return nil
}

var errEnded = fmt.Errorf("memstore: %w", yekbar.ErrTxDone)

// checkMayEnd returns an error if the caller may not end the transaction.
func (t *Tx) checkMayEnd(what string) error {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	if t.ended {
		return errEnded
	}

	// The error is remembered, so that the attempt fails even if the handler hides it.
	if t.ownedByStore {
		t.boundary = &yekbar.BoundaryError{What: what}
		return t.boundary
	}
	return nil
}

// commit makes the claims and the handler's writes visible together, or none of them. It holds the
// store's lock throughout, so nobody sees only a part.
func (t *Tx) commit(ctx context.Context) error {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	if t.ended {
		return errEnded
	}
	defer t.end()

	if err := t.checkMayCommit(ctx); err != nil {
		return err
	}
	t.applyChanges()

	// Wake the relays and the workers of effects that have new work.
	if len(t.added) > 0 {
		t.s.outbox.bell.RingRelays()
	}
	for _, h := range t.planned {
		t.s.outbox.bell.RingEffect(h.Consumer)
	}
	return nil
}

// checkMayCommit returns why the transaction must be rolled back, or nil. The caller holds the lock.
func (t *Tx) checkMayCommit(ctx context.Context) error {
	switch {
	case t.boundary != nil:
		return t.boundary
	case ctx.Err() != nil:
		return fmt.Errorf("memstore: the context ended before COMMIT: %w", ctx.Err())
	case t.failed != nil:
		return fmt.Errorf("%w: the handler ignored the error of a failed operation: %w", yekbar.ErrRolledBack, t.failed)
	}

	for key, version := range t.reads {
		if t.s.data[key].version != version {
			return fmt.Errorf("memstore: key %q was changed by another transaction after it was read; try again: %w", key, yekbar.ErrTransient)
		}
	}
	return nil
}

// applyChanges writes the changes to the store. It can't fail. The caller holds the lock.
func (t *Tx) applyChanges() {
	for key, v := range t.writes {
		t.s.data[key] = value{bytes: v, version: t.s.data[key].version + 1}
	}

	// A message that was parked is applied now, so it is no longer held.
	for k, c := range t.claims {
		t.s.claims[k] = c
		delete(t.s.held, k)
	}

	for _, k := range t.effectsEnded {
		delete(t.s.effects, k)
	}
	for _, k := range t.cleared {
		delete(t.s.attempts, k)
	}

	maps.Copy(t.s.entities, t.entities)
	for _, e := range t.recorded {
		t.s.log(e)
	}
	t.s.links = append(t.s.links, t.links...)
	t.s.keyLinks = append(t.s.keyLinks, t.keyLinks...)

	t.s.holdPlanned(t.planned)
	t.s.changeTimers(t.timers)
	t.s.outbox.insert(t.added, t.s.now())
}

func (t *Tx) rollback() {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	if !t.ended {
		t.end()
	}
}

// end releases the locks of the transaction, after COMMIT or a rollback.
func (t *Tx) end() {
	t.ended = true
	for k := range t.claims {
		t.land(k)
	}
	t.unlockTimers()
	t.unlockKeys()
}

// land releases the lock on a claim. The calls that wait for the claim try again.
func (t *Tx) land(k claimKey) {
	close(t.s.flying[k].landed)
	delete(t.s.flying, k)
}

// explain adds to a handler's error the reasons that the handler may have hidden.
func (t *Tx) explain(ctx context.Context, err error) error {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	for _, reason := range []error{t.boundary, t.failed, ctx.Err()} {
		if reason != nil && !errors.Is(err, reason) {
			err = fmt.Errorf("%w (%w)", err, reason)
		}
	}
	return err
}
