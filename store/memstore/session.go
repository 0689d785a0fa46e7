package memstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
)

// Bind implements yekbar.Store.
func (s *backend) Bind(tx *Tx) (yekbar.Session, error) {
	if tx == nil || tx.s != s {
		return nil, errors.New("memstore: Bind: the transaction is not one of this store")
	}
	return session{tx}, nil
}

// A session writes Yekbar's rows in an open transaction.
type session struct{ t *Tx }

func (s session) Claim(ctx context.Context, c yekbar.Claim) (yekbar.Claimed, error) {
	return s.t.claim(ctx, c)
}

func (s session) SetResult(_ context.Context, c yekbar.Claim, result []byte) error {
	t := s.t
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	if err := t.usable(); err != nil {
		return err
	}

	k := claimKey{c.Consumer, c.MessageID}
	own, ok := t.claims[k]
	if !ok {
		return t.fail(fmt.Errorf("memstore: SetResult: this transaction has not claimed message %q of consumer %q", c.MessageID, c.Consumer))
	}

	own.result = slices.Clone(result)
	if bytes.HasPrefix(result, []byte(messageids.Ignored)) {
		own.envelope = nil
	}
	t.claims[k] = own
	return nil
}

// Undoable implements storage.UndoSession. It undoes the claim only if fn has not
// used the transaction.
func (s session) Undoable(_ context.Context, c yekbar.Claim, fn func() error) (undone bool, err error) {
	t := s.t
	before := t.usesSoFar()
	err = fn()
	if err == nil || t.usesSoFar() != before {
		return false, err
	}

	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	k := claimKey{c.Consumer, c.MessageID}
	if _, ok := t.claims[k]; !ok || t.ended {
		return false, err
	}

	// The claim leaves the savepoints too, so that a rollback to a savepoint can't bring it back.
	delete(t.claims, k)
	t.unlinkKeys(k)
	for i := range t.savepoints {
		saved := &t.savepoints[i].changes
		delete(saved.claims, k)
		saved.unlinkKeys(k)
	}
	t.land(k)
	return true, err
}

// WatchUse implements storage.Session.
func (s session) WatchUse() func() bool {
	before := s.t.usesSoFar()
	return func() bool { return s.t.usesSoFar() != before }
}

func (t *Tx) usesSoFar() int {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	return t.uses
}

// claim writes c, or returns the claim that the message already has. While another open transaction
// has claimed the message, it waits, but no longer than c.Wait.
func (t *Tx) claim(ctx context.Context, c yekbar.Claim) (yekbar.Claimed, error) {
	timer := time.NewTimer(c.Wait)
	defer timer.Stop()

	for {
		claimed, released, err := t.tryClaim(c)
		if released == nil {
			return claimed, err
		}
		if c.Wait <= 0 {
			return yekbar.Claimed{}, t.claimFailed(inFlight(c))
		}

		inTime, err := t.s.await(ctx, released, timer.C)
		if err != nil {
			return yekbar.Claimed{}, t.claimFailed(fmt.Errorf("memstore: claim message %q of consumer %q: %w", c.MessageID, c.Consumer, err))
		}
		if !inTime {
			return yekbar.Claimed{}, t.claimFailed(inFlight(c))
		}
	}
}

func inFlight(c yekbar.Claim) error {
	return fmt.Errorf("memstore: claim message %q of consumer %q: waited %v: %w", c.MessageID, c.Consumer, c.Wait, yekbar.ErrInFlight)
}

// claimFailed is fail for a caller that doesn't hold the store's lock.
func (t *Tx) claimFailed(err error) error {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	return t.fail(err)
}

// tryClaim is claim without waiting. If another open transaction has claimed the message, it returns
// a channel that is closed when that transaction has committed the claim or given it up.
func (t *Tx) tryClaim(c yekbar.Claim) (_ yekbar.Claimed, released <-chan struct{}, _ error) {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	if err := t.usable(); err != nil {
		return yekbar.Claimed{}, nil, err
	}

	// The message may have a claim that is not committed yet, in this transaction or in another.
	k := claimKey{c.Consumer, c.MessageID}
	if own, ok := t.claims[k]; ok {
		return own.claimed(), nil, nil
	}
	if f := t.s.flying[k]; f != nil {
		return yekbar.Claimed{}, f.landed, nil
	}

	// FromParked only changes a claim, and never inserts a claim.
	stored, exists := t.s.claims[k]
	if !exists && c.FromParked {
		return yekbar.Claimed{}, nil, nil
	}

	// A committed claim stays, and so makes the message a duplicate, with two exceptions.
	replacesIgnored := c.Replaces != nil && bytes.Equal(stored.result, c.Replaces)
	appliesParked := c.FromParked && stored.state == yekbar.StateParked
	mayOverwrite := replacesIgnored || appliesParked
	if exists && !mayOverwrite {
		return stored.claimed(), nil, nil
	}

	fresh := claim{state: yekbar.StateApplied, fingerprint: slices.Clone(c.Fingerprint), envelope: slices.Clone(c.Envelope), at: t.s.now()}
	if c.FromParked {
		if err := t.s.checkVersion(k, c.Version); err != nil {
			return yekbar.Claimed{}, nil, t.fail(fmt.Errorf("memstore: claim message %q of consumer %q: %w", c.MessageID, c.Consumer, err))
		}
		// The claim keeps the fingerprint and the envelope of the first delivery.
		fresh.fingerprint = stored.fingerprint
		fresh.envelope = stored.envelope
	}

	if t.s.config.Links {
		t.keyLinks = t.s.appendKeyLinks(t.keyLinks, sqlvalue.ClaimKeyLinks(c))
	}

	t.claims[k] = fresh
	t.s.flying[k] = &flight{t, make(chan struct{})}
	return yekbar.Claimed{Fresh: true, At: fresh.at}, nil, nil
}

// claimed returns the answer for a transaction that finds this claim.
func (c claim) claimed() yekbar.Claimed {
	return yekbar.Claimed{
		State:       c.state,
		Fingerprint: slices.Clone(c.fingerprint),
		Envelope:    slices.Clone(c.envelope),
		Result:      slices.Clone(c.result),
		At:          c.at,
	}
}
