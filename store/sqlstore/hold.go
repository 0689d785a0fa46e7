package sqlstore

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// A held message is one that the database keeps: it is parked until its next
// attempt, or dead until a person decides.

// Hold implements storage.Backend.
func (s *backend) Hold(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (held bool, err error) {
	if h.State != yekbar.StateParked && h.State != yekbar.StateDead {
		return false, fmt.Errorf("sqlstore: hold message %q of consumer %q: its state is %q; use %q or %q", h.MessageID, h.Consumer, h.State, yekbar.StateParked, yekbar.StateDead)
	}

	// Commit even if the message turns out to be applied. That COMMIT waits until a synchronous
	// standby has the message's claim.
	err = s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		held, err = t.hold(h, version)
		return true, err
	})
	if err != nil {
		return false, fmt.Errorf("sqlstore: hold message %q of consumer %q: %w", h.MessageID, h.Consumer, err)
	}

	// A claim that the handler has committed by itself no longer counts as applied. So the store
	// needn't remember it: see rememberUnresolved.
	if h.Reason == yekbar.ReasonBoundary {
		s.unresolved.Delete([2]string{h.Consumer, h.MessageID})
	}
	return held, nil
}

// hold writes a message and its claim, by the rules of storage.Backend.
func (t *transaction) hold(h *yekbar.HeldMessage, want yekbar.Version) (held bool, err error) {
	fresh, err := t.claimToHold(h, want)
	if err != nil {
		return false, err
	}

	// The caller wants to replace a certain held message, but that message is gone.
	expectsHeld := want != storage.AnyVersion && want != storage.Unclaimed
	if fresh && expectsHeld {
		return false, yekbar.ErrChanged
	}

	// A message that was held before keeps its position.
	var position *int64
	if !fresh {
		state, err := t.lockClaim(h.Consumer, h.MessageID)
		if err != nil {
			return false, err
		}

		switch {
		case state == "":
			return false, errClaimGone
		case want != storage.AnyVersion:
			// The version decides instead of the state.
			stored, err := t.lockHeld(h.Consumer, h.MessageID)
			if err = cmp.Or(err, storage.CheckVersion(want, stored)); err != nil {
				return false, err
			}
		case state == yekbar.StateDead:
			return true, nil
		case state == yekbar.StateApplied && h.Reason != yekbar.ReasonBoundary:
			// The message has taken effect. With ReasonBoundary its claim wouldn't prove that,
			// because the handler may have committed only a part of its change.
			return false, nil
		}

		if position, err = t.replaceHeld(h); err != nil {
			return false, err
		}
	}

	if err := t.deleteAttempts(h.Consumer, h.MessageID); err != nil {
		return false, err
	}
	return true, t.writeHeld(h, position)
}

// claimToHold tries to write the claim of h, and reports whether that claim is new.
func (t *transaction) claimToHold(h *yekbar.HeldMessage, want yekbar.Version) (fresh bool, err error) {
	claim := claimOfHeld(h, defaultWait)
	claimed, err := t.claim([]yekbar.Claim{claim}, h.State)
	if err != nil {
		return false, err
	}

	// For storage.Unclaimed, the claim of an ignored message doesn't count, and is replaced.
	if want == storage.Unclaimed && messageids.IsIgnored(claimed[0].Result) {
		claim.Replaces = claimed[0].Result
		claimed, err = t.claim([]yekbar.Claim{claim}, h.State)
		if err != nil {
			return false, err
		}
	}
	return claimed[0].Fresh, nil
}

func claimOfHeld(h *yekbar.HeldMessage, wait time.Duration) yekbar.Claim {
	return yekbar.Claim{
		Consumer:    h.Consumer,
		MessageID:   h.MessageID,
		Fingerprint: h.Fingerprint,
		Envelope:    h.Envelope(),
		OrderingKey: h.Message.OrderingKey,
		Subject:     h.Message.Subject,
		Wait:        wait,
	}
}

// replaceHeld changes an old claim to that of h, and deletes its held message and its result.
// It returns the position of the held message that it deleted, or nil.
func (t *transaction) replaceHeld(h *yekbar.HeldMessage) (position *int64, err error) {
	err = t.Exec(query.Clauses(
		"UPDATE "+t.store.sql.claims,
		"SET state = ?, fingerprint = ?, envelope = ?, processed_at = "+t.store.sql.Now(),
		query.OfMessage,
	), string(h.State), query.BytesOrNull(h.Fingerprint), query.BytesOrNull(h.Envelope()), h.Consumer, h.MessageID)
	if err != nil {
		return nil, err
	}

	readPosition := query.Clauses("SELECT position", "FROM "+t.store.sql.held, query.OfMessage)
	if _, err := query.One(t.Query, []any{&position}, readPosition, h.Consumer, h.MessageID); err != nil {
		return nil, err
	}

	for _, table := range []string{t.store.sql.held, t.store.sql.results} {
		if err := t.Exec(query.Clauses("DELETE FROM "+table, query.OfMessage), h.Consumer, h.MessageID); err != nil {
			return nil, err
		}
	}
	return position, nil
}
