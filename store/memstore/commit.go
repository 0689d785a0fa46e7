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
	if err := t.refuse("Commit"); err != nil {
		return err
	}
	return t.commit(ctx)
}

// Rollback rolls back a transaction that Begin returned. In a handler it fails,
// and the attempt fails too.
func (t *Tx) Rollback() error {
	if err := t.refuse("Rollback"); err != nil {
		return err
	}
	t.rollback()
	return nil
}

var errEnded = fmt.Errorf("memstore: %w", yekbar.ErrTxDone)

// refuse returns an error if the caller may not end the transaction.
func (t *Tx) refuse(what string) error {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	if t.ended {
		return errEnded
	}
	if t.storeEnds {
		t.boundary = &yekbar.BoundaryError{What: what}
		return t.boundary
	}
	return nil
}

func (t *Tx) commit(ctx context.Context) error {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	if t.ended {
		return errEnded
	}
	defer t.end()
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
	for key, v := range t.writes {
		t.s.data[key] = value{v, t.s.data[key].version + 1}
	}
	for k, c := range t.claims {
		t.s.claims[k] = c
		delete(t.s.held, k) // if it was parked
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
	t.s.holdPlanned(t.planned)
	t.s.outbox.insert(t.added, t.s.now())
	if len(t.added) > 0 {
		t.s.outbox.bell.RingRelays()
	}
	for _, h := range t.planned {
		t.s.outbox.bell.RingEffect(h.Consumer)
	}
	return nil
}

func (t *Tx) rollback() {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	if !t.ended {
		t.end()
	}
}

func (t *Tx) end() {
	t.ended = true
	for k := range t.claims {
		t.land(k)
	}
	t.unlockKeys()
}

// land ends a flight. The calls that wait for the claim try again.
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
