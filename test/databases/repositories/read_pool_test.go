package repositories_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// readOnlySessions has the statements that make a session read-only.
var readOnlySessions = map[sqlstore.Dialect]string{
	sqlstore.PostgreSQL: "SET default_transaction_read_only = on",
	sqlstore.MariaDB:    "SET SESSION TRANSACTION READ ONLY",
	sqlstore.SQLite:     "PRAGMA query_only = 1",
}

// A repository reads over a second pool to the store's database. That pool may be read-only, and
// may have a guard.
func TestAReadOverASecondPool(t *testing.T) {
	t.Parallel()
	t.Run("pgxstore", func(t *testing.T) {
		t.Parallel()
		s, pool := pgxSite(t, true)
		url := pool.Config().ConnString()
		second := func(open func(context.Context, string) (*pgxpool.Pool, error), options string) pgxstore.Querier {
			pool := must.Get(open(t.Context(), url+options))
			t.Cleanup(pool.Close)
			return pgxstore.Joining(pool)
		}

		const readOnly = "&default_transaction_read_only=on"
		writable := second(pgxpool.New, "")
		s.checkReads(ofPgx(second(pgxpool.New, readOnly)), true)
		s.checkReads(ofPgx(second(pgxstore.Open, readOnly)), true)
		s.checkReads(ofPgx(writable), false)

		for last, want := range map[string]error{"SELECT 2": nil, "SELECT md5('a')": nil, insert("a"): yekbar.ErrOutside} {
			var batch pgx.Batch
			batch.Queue("SELECT 1 -- a comment")
			batch.Queue(last)
			s.is(s.handle(func(ctx context.Context) error { return writable.SendBatch(ctx, &batch).Close() }), want)
		}
		s.booked(0, "a")
	})
	drivers.EachWithMySQL(t, func(t *testing.T, d drivers.Driver) {
		dsn := d.DSN(t)
		db := d.Open(t, dsn, true)
		s := newSite(t, sqlstore.New(db, d.Dialect, sqlstore.Config{}), true, func(ctx context.Context) querier { return ofSQL(sqlstore.From(ctx, db)) })

		for _, guarded := range []bool{false, true} {
			for _, readOnly := range []bool{false, true} {
				second := d.Open(t, dsn, guarded)
				second.SetMaxOpenConns(1)
				if readOnly {
					must.Get(second.ExecContext(t.Context(), readOnlySessions[d.Dialect]))
				}
				s.checkReads(ofSQL(sqlstore.From(context.Background(), second)), readOnly)
			}
		}
	})
}

func (s site[Tx]) checkReads(second querier, readOnly bool) {
	s.Helper()
	read := func(ctx context.Context) error { return second.scan(ctx, "SELECT count(*) FROM bookings", new(int)) }
	s.is(s.handle(read), nil)

	// A refused write fails the handler, even if that hides the error.
	s.is(s.handle(func(ctx context.Context) error {
		_ = second.exec(ctx, insert("a"))
		return nil
	}), yekbar.ErrOutside)
	s.booked(0, "a")

	inTransaction := s.handle(func(ctx context.Context) error {
		tx, err := second.begin(ctx)
		if err != nil {
			return err
		}
		return tx.rollback()
	})
	if !readOnly {
		s.is(inTransaction, yekbar.ErrOutside)
		return
	}
	s.is(inTransaction, nil)
}
