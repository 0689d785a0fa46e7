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
func (s *Source) claim(ctx context.Context, limit int) (rs []*row, token string, err error) {
	d := s.broker.dialect
	if d != schema.PostgreSQL { // on PostgreSQL, the claim itself is a single statement and locks nothing if no message is due
		if found, err := s.hasDue(ctx); err != nil || !found {
			return nil, "", err
		}
	}
	token = rand.Text()
	args := []any{token, sqltext.DurationUp(d, s.config.Lease)}
	err = s.broker.write(ctx, func(ctx context.Context) error {
		rs = nil
		row := appendTo(&rs)
		if d != schema.MariaDB {
			find := []any{s.config.Queue, limit}
			if d == schema.PostgreSQL {
				return s.broker.query(ctx, s.broker.db, row, s.statements.claim, append(find, args...)...)
			}
			return s.broker.query(ctx, s.broker.db, row, s.statements.claim, append(slices.Clone(args), find...)...)
		}
		return s.broker.inTx(ctx, func(tx *sql.Tx) (err error) {
			rs, err = s.lock(ctx, tx, limit)
			if err != nil || len(rs) == 0 {
				return err
			}
			args := slices.Clone(args)
			for _, r := range rs {
				r.deliveries++ // the row was read before the update
				args = append(args, r.position)
			}
			_, err = s.broker.exec(ctx, tx, s.statements.lease+"("+sqltext.Marks(len(rs))+")", args...)
			return err
		})
	})
	if err != nil {
		return nil, "", err // rs may be incomplete
	}
	slices.SortFunc(rs, func(a, b *row) int { return cmp.Compare(a.position, b.position) })
	return rs, token, nil
}

// lock locks messages that are due on MariaDB, and returns them until they have
// broker.ReceiveBytes. Only large messages need a second statement.
func (s *Source) lock(ctx context.Context, tx *sql.Tx, limit int) (rs []*row, err error) {
	var large []any // positions
	room := broker.ReceiveBytes
	err = s.broker.query(ctx, tx, func(rows *sql.Rows) error {
		var size int
		r, err := scan(rows, &size)
		switch {
		case err != nil || room <= 0:
			return err
		case size > smallRow:
			large = append(large, r.position)
		default:
			rs = append(rs, r)
		}
		room -= size
		return nil
	}, s.statements.lock, s.config.Queue, limit)
	if err == nil && len(large) > 0 {
		err = s.broker.query(ctx, tx, appendTo(&rs), s.statements.read+"("+sqltext.Marks(len(large))+")", large...)
	}
	return rs, err
}

// appendTo returns a function that scans a row and appends it to rs.
func appendTo(rs *[]*row) func(*sql.Rows) error {
	return func(rows *sql.Rows) error {
		r, err := scan(rows)
		*rs = append(*rs, r)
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
	var n int64
	err := s.broker.write(ctx, func(ctx context.Context) (err error) {
		n, err = s.broker.exec(ctx, s.broker.db, s.statements.prune, s.config.Queue, sqltext.DurationUp(s.broker.dialect, -s.config.Keep), maxPrune)
		return err
	})
	if err == nil && n < maxPrune {
		s.nextPrune = time.Now().Add(min(max(s.config.Keep/10, time.Second), time.Minute))
	}
	return err
}
