package sqlstore

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// EndStandIn implements storage.Backend. A stand-in is a copy of a message that was parked under
// another ID, because a running handler had the claim own. If that claim doesn't exist now, the
// stand-in becomes the parked message. Otherwise it is deleted, unless conflict returns an error for
// the stored claim.
func (s *backend) EndStandIn(ctx context.Context, standInID string, own yekbar.Claim, conflict func(yekbar.Claimed) error) error {
	err := s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		return t.endStandIn(standInID, own, conflict)
	})
	if err != nil {
		return fmt.Errorf("sqlstore: end the stand-in of message %q of consumer %q: %w", own.MessageID, own.Consumer, err)
	}
	return nil
}

func (t *transaction) endStandIn(standInID string, own yekbar.Claim, conflict func(yekbar.Claimed) error) (commit bool, err error) {
	// The message's own claim is locked first, as in yekbar.Consumer.ProcessHeld.
	claimed, err := t.claimInPlaceOfIgnored(own)
	if err != nil {
		return false, err
	}

	state, err := t.lockClaim(own.Consumer, standInID)
	if err != nil || state != yekbar.StateParked {
		return false, err
	}
	if !claimed.Fresh {
		if err := conflict(claimed); err != nil {
			return false, err
		}
	}

	// The claim of the stand-in stays, because a worker takes a missing claim for a restore.
	setApplied := query.Clauses("UPDATE "+t.store.sql.claims, "SET state = 'applied'", query.OfMessage)
	if err := t.Exec(setApplied, own.Consumer, standInID); err != nil {
		return false, err
	}

	if claimed.Fresh {
		return true, t.renameStandIn(standInID, own)
	}
	return true, t.deleteStandIn(standInID, own)
}

// claimInPlaceOfIgnored tries to write the claim of a parked message. The claim of an ignored
// message gives way.
func (t *transaction) claimInPlaceOfIgnored(own yekbar.Claim) (yekbar.Claimed, error) {
	claimed, err := t.claim([]yekbar.Claim{own}, yekbar.StateParked)
	if err == nil && messageids.IsIgnored(claimed[0].Result) {
		own.Replaces = claimed[0].Result
		claimed, err = t.claim([]yekbar.Claim{own}, yekbar.StateParked)
	}
	if err != nil {
		return yekbar.Claimed{}, err
	}
	return claimed[0], nil
}

// renameStandIn makes a stand-in the parked message of its own claim, due at once.
func (t *transaction) renameStandIn(standInID string, own yekbar.Claim) error {
	if err := t.deleteAttempts(own.Consumer, own.MessageID); err != nil {
		return err
	}

	d := t.store.sql
	return t.Exec(query.Clauses(
		"UPDATE "+d.held,
		"SET message_id = ?, fingerprint = ?, due_at = "+d.Later(),
		query.OfMessage,
	), own.MessageID, query.BytesOrNull(own.Fingerprint), d.Duration(0), own.Consumer, standInID)
}

// deleteStandIn deletes a stand-in. If its message has failed and is held, that message gets the
// stand-in's place in the order of their key.
func (t *transaction) deleteStandIn(standInID string, own yekbar.Claim) error {
	held := t.store.sql.held

	var position int64
	readPosition := query.Clauses("SELECT position", "FROM "+held, query.OfMessage)
	if _, err := query.One(t.Query, []any{&position}, readPosition, own.Consumer, standInID); err != nil {
		return err
	}
	if err := t.Exec(query.Clauses("DELETE FROM "+held, query.OfMessage), own.Consumer, standInID); err != nil {
		return err
	}

	moveUp := query.Clauses("UPDATE "+held, "SET position = ?", query.OfMessage+" AND ordered AND position > ?")
	return t.Exec(moveUp, position, own.Consumer, own.MessageID, position)
}
