package sqlstore

import (
	"cmp"
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// A held message is one that the database keeps: it is parked until its next
// attempt, or dead until a person decides.

// Hold implements yekbar.HoldingStore.
func (s *Store) Hold(ctx context.Context, h *yekbar.HeldMessage) (held bool, err error) {
	if h.State != yekbar.StateParked && h.State != yekbar.StateDead {
		return false, fmt.Errorf("sqlstore: hold message %q of consumer %q: its state is %q; use %q or %q", h.MessageID, h.Consumer, h.State, yekbar.StateParked, yekbar.StateDead)
	}
	err = s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		held, err = t.hold(h)
		return true, err // also for a message that was applied: COMMIT waits until a standby has its claim
	})
	if err != nil {
		return false, fmt.Errorf("sqlstore: hold message %q of consumer %q: %w", h.MessageID, h.Consumer, err)
	}
	if h.Reason == yekbar.ReasonBoundary {
		s.unresolved.Delete([2]string{h.Consumer, h.MessageID})
	}
	return held, nil
}

func (t *transaction) hold(h *yekbar.HeldMessage) (held bool, err error) {
	claim := yekbar.Claim{Consumer: h.Consumer, MessageID: h.MessageID, Fingerprint: h.Fingerprint, Wait: defaultWait}
	claimed, err := t.claim([]yekbar.Claim{claim}, h.State)
	want := yekbar.WantedVersion(t.ctx)
	if err == nil && want == yekbar.Unclaimed && messageids.IsIgnored(claimed[0].Result) {
		claim.Replaces = claimed[0].Result
		claimed, err = t.claim([]yekbar.Claim{claim}, h.State)
	}
	if err != nil {
		return false, err
	}
	if claimed[0].Fresh && want != "" && want != yekbar.Unclaimed {
		return false, yekbar.ErrChanged
	}
	var position *int64
	if !claimed[0].Fresh {
		switch state, err := t.lockClaim(h.Consumer, h.MessageID); {
		case err != nil:
			return false, err
		case state == "":
			return false, errClaimGone
		case want != "":
			stored, err := t.lockHeld(h.Consumer, h.MessageID)
			if err = cmp.Or(err, want.Check(stored)); err != nil {
				return false, err
			}
		case state == yekbar.StateDead:
			return true, nil
		case state == yekbar.StateApplied && h.Reason != yekbar.ReasonBoundary:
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

// replaceHeld changes an old claim to that of h, and deletes what was stored
// with it. It returns the position of the held message that it deleted, or nil.
func (t *transaction) replaceHeld(h *yekbar.HeldMessage) (position *int64, err error) {
	err = t.Exec(query.Clauses(
		"UPDATE "+t.store.sql.claims,
		"SET state = ?, fingerprint = ?, processed_at = "+t.store.sql.Now(),
		query.OfMessage,
	), string(h.State), query.BytesOrNull(h.Fingerprint), h.Consumer, h.MessageID)
	if err != nil {
		return nil, err
	}
	if _, err := query.One(t.Query, []any{&position}, query.Clauses("SELECT position", "FROM "+t.store.sql.held, query.OfMessage), h.Consumer, h.MessageID); err != nil {
		return nil, err
	}
	for _, table := range []string{t.store.sql.held, t.store.sql.results} {
		if err := t.Exec(query.Clauses("DELETE FROM "+table, query.OfMessage), h.Consumer, h.MessageID); err != nil {
			return nil, err
		}
	}
	return position, nil
}
