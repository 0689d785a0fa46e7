package pgxstore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A parked message has a claim already, with the state "parked". To claim it again, a transaction
// changes that state to "applied", and deletes the held message. It also checks the version of
// the deleted message, because somebody may have changed the message since the worker read it.

// singleParked reports whether the only claim is that of a parked message. Then the
// statement that deletes the message travels with the claim. If the claim turns out not to
// be new, the transaction is rolled back.
func (c *claimer) singleParked() bool { return len(c.claims) == 1 && c.claims[0].FromParked }

// readDeleted reads the answer to the DELETE of a single parked message, and checks the
// message's version.
func (c *claimer) readDeleted(ctx context.Context, trip *roundTrip) error {
	var deleted []*yekbar.HeldMessage
	rows, err := trip.next()
	if err == nil {
		deleted, err = pgx.CollectRows(rows, scanHeld)
	}

	c.deleted = len(deleted) > 0 && c.claimed[0].Fresh
	if c.deleted {
		return storage.CheckVersion(c.claims[0].Version, deleted[0])
	}
	return statementError(ctx, "read the held message", err)
}

// deleteParked deletes the held messages whose claims were parked and are new now, and
// checks their versions. The claiming statement can't do that: if it waited for another
// transaction, its snapshot is too old.
func (c *claimer) deleteParked(ctx context.Context, q querier) error {
	if c.deleted {
		return nil
	}

	for i, claim := range c.claims {
		if claim.FromParked && c.claimed[i].Fresh {
			err := checkVersion(ctx, q, c.sql.held.delete, claim.Consumer, claim.MessageID, claim.Version)
			if err != nil {
				return err
			}
		}
	}
	return nil
}
