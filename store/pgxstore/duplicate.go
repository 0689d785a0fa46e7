package pgxstore

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
)

// The claim of a duplicate exists already, so its INSERT … ON CONFLICT DO NOTHING writes nothing
// and returns no row. The store then reads the existing claim with a second statement. From its
// state and fingerprint, the Consumer learns what became of the first copy, and whether both
// copies have the same content.

// existing returns the indices of the claims that are not new.
func (c *claimer) existing() []int {
	var indices []int
	for i, claimed := range c.claimed {
		if !claimed.Fresh {
			indices = append(indices, i)
		}
	}
	return indices
}

// readExisting reads the claims that exist already.
func (t *transaction) readExisting(ctx context.Context, existing []int) error {
	c := &t.claimer
	sql, args := c.selectExisting(existing)
	trip := t.newRoundTrip()
	trip.add(ctx, sql, args...)

	// If all messages are duplicates, the transaction has nothing more to do. ROLLBACK then goes
	// in the same round trip.
	if len(existing) == len(c.claims) {
		trip.add(ctx, "rollback")
	}
	trip.send(ctx)

	rows, err := trip.next()
	if err == nil {
		err = c.scanExisting(existing, rows)
	}
	if closeErr := trip.close(); err == nil {
		err = closeErr
	}
	if err != nil {
		return statementError(ctx, "read existing claims", err)
	}
	return c.checkUnchanged()
}

// A querier is a connection or a transaction.
type querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// queryExisting reads existing claims, in a round trip of its own.
func (c *claimer) queryExisting(ctx context.Context, q querier, existing []int) error {
	sql, args := c.selectExisting(existing)
	rows, err := q.Query(ctx, sql, args...)
	if err == nil {
		err = c.scanExisting(existing, rows)
	}
	if err != nil {
		return statementError(ctx, "read existing claims", err)
	}
	return c.checkUnchanged()
}

// selectExisting returns the statement that reads existing claims. The claiming
// statement can't return them itself: if it waited for another transaction's
// claim, its snapshot is too old to show it.
func (c *claimer) selectExisting(indices []int) (sql string, args []any) {
	if len(indices) == 1 {
		claim := c.claims[indices[0]]
		return c.sql.fetch, []any{claim.Consumer, claim.MessageID}
	}
	consumers, ids := c.keys(indices)
	return c.sql.fetchAll, []any{consumers, ids}
}

// scanExisting reads the answer to selectExisting.
func (c *claimer) scanExisting(indices []int, rows pgx.Rows) error {
	defer rows.Close()
	for rows.Next() {
		var (
			n       int64
			claimed yekbar.Claimed
		)
		if err := rows.Scan(&n, (*string)(&claimed.State), &claimed.Fingerprint, &claimed.Envelope, &claimed.Result, &claimed.At); err != nil {
			return err
		}
		if n < 1 || n > int64(len(indices)) {
			return fmt.Errorf("the answer about existing claims has row %d of %d", n, len(indices))
		}
		c.claimed[indices[n-1]] = claimed
	}
	return rows.Err()
}

// checkUnchanged returns ErrTransient if a claim changed between the statement
// that claims and the one that reads existing claims. There are two cases:
//   - The claim existed and was then deleted.
//   - The claim of a parked message was not parked, or was missing, and is
//     parked now.
//
// If the claim of a parked message is missing both times, that is no error, and
// its State stays empty.
func (c *claimer) checkUnchanged() error {
	for _, i := range c.existing() {
		impossible := yekbar.State("")
		if c.claims[i].FromParked {
			impossible = yekbar.StateParked
		}
		if c.claimed[i].State == impossible {
			return fmt.Errorf("%w: pgxstore: the claim of message %q of consumer %q changed while it was claimed", yekbar.ErrTransient, c.claims[i].MessageID, c.claims[i].Consumer)
		}
	}
	return nil
}

// Claim implements storage.Backend. It takes one round trip, because a
// Consumer calls it before each claim while it receives many duplicates.
func (s *backend) Claim(ctx context.Context, consumer, messageID string) (yekbar.Claimed, error) {
	// The claim of an unresolved transaction may stand for half a change. The caller must not
	// take its message for a duplicate.
	if s.unresolved.of(consumer, messageID) != 0 {
		return yekbar.Claimed{}, fmt.Errorf("claim of message %q of consumer %q: %w", messageID, consumer, errUnresolved)
	}

	c := &claimer{claimed: make([]yekbar.Claimed, 1)}
	rows, err := s.pool.Query(ctx, s.sql.fetch, consumer, messageID)
	if err == nil {
		err = c.scanExisting([]int{0}, rows)
	}
	if err != nil {
		return yekbar.Claimed{}, statementError(ctx, fmt.Sprintf("claim of message %q of consumer %q", messageID, consumer), err)
	}

	if c.claimed[0].State == "" {
		return yekbar.Claimed{}, fmt.Errorf("pgxstore: message %q of consumer %q: %w", messageID, consumer, yekbar.ErrNoClaim)
	}
	return c.claimed[0], nil
}
