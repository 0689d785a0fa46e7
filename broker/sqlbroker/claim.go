package sqlbroker

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
)

// hasDue reports whether a message is due. It only reads, so that polling doesn't
// disturb transactions that write.
func (s *Source) hasDue(ctx context.Context) (found bool, err error) {
	err = s.broker.query(ctx, s.broker.db, func(rows *sql.Rows) error {
		found = true
		return nil
	}, s.statements.hasDue, s.config.Queue, 1)
	return found, err
}

// claim leases messages that are due, and returns them by position. The lease ID of
// a row is the returned token, "-" and the row's position.
func (s *Source) claim(ctx context.Context, limit int) (claimed []*row, token string, err error) {
	dialect := s.broker.dialect

	// An idle source must not take SQLite's write lock, or begin a transaction on MariaDB. On
	// PostgreSQL the claim is a single statement, which locks no row if none is due.
	if dialect != schema.PostgreSQL {
		found, err := s.hasDue(ctx)
		if err != nil || !found {
			return nil, "", err
		}
	}

	token = rand.Text()
	lease := []any{token, sqltext.DurationUp(dialect, s.config.Lease)}
	err = s.broker.write(ctx, func(ctx context.Context) (err error) {
		if dialect == schema.MariaDB {
			claimed, err = s.claimInSteps(ctx, lease, limit)
		} else {
			claimed, err = s.claimAtOnce(ctx, lease, limit)
		}
		return err
	})

	// After an error the rows may be incomplete, or not leased at all.
	if err != nil {
		return nil, "", err
	}

	// RETURNING promises no order, and lock returns large rows last.
	slices.SortFunc(claimed, func(a, b *row) int { return cmp.Compare(a.position, b.position) })
	return claimed, token, nil
}

// claimAtOnce claims with one statement, on PostgreSQL and SQLite. lease has the token and the
// length of the lease.
func (s *Source) claimAtOnce(ctx context.Context, lease []any, limit int) ([]*row, error) {
	// The two statements have their placeholders in different orders.
	find := []any{s.config.Queue, limit}
	var args []any
	if s.broker.dialect == schema.PostgreSQL {
		args = append(find, lease...)
	} else {
		args = append(slices.Clone(lease), find...)
	}

	var claimed []*row
	err := s.broker.query(ctx, s.broker.db, appendTo(&claimed), s.statements.claim, args...)
	return claimed, err
}

// claimInSteps claims on MariaDB, without UPDATE … RETURNING, which MySQL lacks. One transaction
// locks and reads the rows, and then leases them.
func (s *Source) claimInSteps(ctx context.Context, lease []any, limit int) ([]*row, error) {
	var claimed []*row
	err := s.broker.inTx(ctx, func(tx *sql.Tx) (err error) {
		claimed, err = s.lock(ctx, tx, limit)
		if err != nil || len(claimed) == 0 {
			return err
		}

		// The rows were read before the UPDATE, so their counts lack this delivery.
		args := slices.Clone(lease)
		for _, r := range claimed {
			r.deliveries++
			args = append(args, r.position)
		}

		_, err = s.broker.exec(ctx, tx, s.statements.lease+"("+sqltext.Marks(len(claimed))+")", args...)
		return err
	})
	return claimed, err
}

// lock locks messages that are due on MariaDB, and returns them until they have
// broker.ReceiveBytes. Only large messages need a second statement.
func (s *Source) lock(ctx context.Context, tx *sql.Tx, limit int) (locked []*row, err error) {
	var largePositions []any
	room := broker.ReceiveBytes

	// The first statement returns a large row without its headers and its payload. A row for which
	// there is no room is locked too, but it is not leased.
	take := func(rows *sql.Rows) error {
		var size int
		r, err := scan(rows, &size)
		if err != nil || room <= 0 {
			return err
		}

		if size > smallRow {
			largePositions = append(largePositions, r.position)
		} else {
			locked = append(locked, r)
		}
		room -= size
		return nil
	}
	err = s.broker.query(ctx, tx, take, s.statements.lock, s.config.Queue, limit)
	if err != nil || len(largePositions) == 0 {
		return locked, err
	}

	readLarge := s.statements.read + "(" + sqltext.Marks(len(largePositions)) + ")"
	err = s.broker.query(ctx, tx, appendTo(&locked), readLarge, largePositions...)
	return locked, err
}

// appendTo returns a function that scans a row and appends it to list.
func appendTo(list *[]*row) func(*sql.Rows) error {
	return func(rows *sql.Rows) error {
		r, err := scan(rows)
		*list = append(*list, r)
		return err
	}
}

// maxPrune is how many acknowledged messages one statement deletes.
const maxPrune = 1000

// prune deletes acknowledged messages that are older than SourceConfig.Keep. It
// does so only from time to time.
func (s *Source) prune(ctx context.Context) error {
	if s.config.Keep == 0 || time.Now().Before(s.nextPrune) {
		return nil
	}

	var deleted int64
	negativeAge := sqltext.DurationUp(s.broker.dialect, -s.config.Keep)
	err := s.broker.write(ctx, func(ctx context.Context) (err error) {
		deleted, err = s.broker.exec(ctx, s.broker.db, s.statements.prune, s.config.Queue, negativeAge, maxPrune)
		return err
	})
	if err != nil {
		return err
	}

	// If the statement has reached its limit, more rows may be old, and the next poll prunes again.
	if deleted < maxPrune {
		interval := min(max(s.config.Keep/10, time.Second), time.Minute)
		s.nextPrune = time.Now().Add(interval)
	}
	return nil
}
