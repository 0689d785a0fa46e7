package repositories_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
)

func TestJoining(t *testing.T) {
	t.Parallel()
	shared, pool := pgxSite(t, true)
	for name, check := range map[string]func(site[pgx.Tx], pgxstore.Querier){
		"every method":           checkMethods,
		"mistakes":               checkMistakes,
		"a Rollback out of time": checkLateRollback,
		"a statement that hangs": checkHangingStatement,
	} {
		t.Run(name, func(t *testing.T) { check(shared.empty(t), pgxstore.Joining(pool)) })
	}
	for _, c := range []struct {
		has     pgx.TxIsoLevel
		asks    pgx.TxOptions
		problem string
	}{
		{"", pgx.TxOptions{IsoLevel: pgx.ReadCommitted, AccessMode: pgx.ReadWrite}, "<nil>"},
		{"", pgx.TxOptions{IsoLevel: pgx.RepeatableRead}, "has read committed: set Config.Isolation"},
		{pgx.RepeatableRead, pgx.TxOptions{IsoLevel: pgx.RepeatableRead}, "<nil>"},
		{pgx.RepeatableRead, pgx.TxOptions{IsoLevel: pgx.Serializable}, "set Config.Isolation"},
		{pgx.Serializable, pgx.TxOptions{IsoLevel: pgx.RepeatableRead}, "<nil>"},
		{"", pgx.TxOptions{AccessMode: pgx.ReadOnly}, "ReadOnly"},
		{"", pgx.TxOptions{BeginQuery: "begin"}, "BeginQuery"},
	} {
		begin := func(ctx context.Context) error {
			return pgx.BeginTxFunc(ctx, pgxstore.Joining(pool), c.asks, func(pgx.Tx) error { return nil })
		}
		shared.store = pgxstore.New(pool, pgxstore.Config{Isolation: c.has})
		shared.says(shared.handle(begin), c.problem)
		shared.is(begin(t.Context()), nil)
	}
}

func checkMethods(s site[pgx.Tx], db pgxstore.Querier) {
	for name, write := range map[string]func(context.Context, string) error{
		"Query": func(ctx context.Context, name string) error {
			rows, _ := db.Query(ctx, insert(name)+" RETURNING name")
			return errorOf(pgx.CollectRows(rows, pgx.RowTo[string]))
		},
		"SendBatch": func(ctx context.Context, name string) error {
			var b pgx.Batch
			b.Queue(insert(name))
			return db.SendBatch(ctx, &b).Close()
		},
		"CopyFrom": func(ctx context.Context, name string) error {
			return errorOf(db.CopyFrom(ctx, pgx.Identifier{"bookings"}, []string{"name"}, pgx.CopyFromRows([][]any{{name}})))
		},
		"Queue": func(ctx context.Context, name string) error {
			queue := func(tx pgx.Tx) error { return pgxstore.Queue(ctx, tx, yekbar.Statement{SQL: insert(name)}) }
			return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
				s.is(pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return errors.Join(queue(tx), errFirst) }), errFirst)
				return pgx.BeginFunc(ctx, tx, queue)
			})
		},
	} {
		var old context.Context
		s.failsThenWorks(s.consumer(func(ctx context.Context, id string) error {
			old = context.WithoutCancel(ctx) //nolint:fatcontext // the context outlives its handler on purpose
			return s.failFirst(id, write(ctx, id))
		}), name)
		s.is(write(old, name), yekbar.ErrTxDone)
		s.is(write(s.Context(), name+" on the pool"), nil)
		s.booked(1, name, name+" on the pool")
	}
}

// Each mistake fails its own message, and not the next one of the batch.
func checkMistakes(s site[pgx.Tx], db pgxstore.Querier) {
	mistakes := map[string]func(context.Context){
		"beside that transaction": func(ctx context.Context) {
			tx := must.Get(db.Begin(ctx))
			s.is(errors.Join(s.book(ctx, "wrong"), tx.Rollback(ctx)), nil)
		},
		"return the error of Commit": func(ctx context.Context) {
			ctx, cancel := context.WithCancel(ctx)
			tx := must.Get(db.Begin(ctx))
			must.Get(tx.Exec(ctx, insert("wrong")))
			cancel()
			_ = tx.Commit(ctx)
		},
		sqlscan.ErrOpenRows.Error(): func(ctx context.Context) { db.QueryRow(ctx, insert("wrong")+" RETURNING name") },
	}
	for problem, mistake := range mistakes {
		err := deliver(s.Context(), s.consumer(func(ctx context.Context, id string) error {
			if id == "wrong" {
				mistake(ctx)
				return nil
			}
			return s.book(ctx, id)
		}), "wrong", "next")
		s.says(err, problem)
		if !yekbar.CountsAsAttempt(err) {
			s.Errorf("this error would be retried for ever: %v", err)
		}
	}
	s.booked(0, "wrong")
	s.booked(len(mistakes), "next")
}

func checkLateRollback(s site[pgx.Tx], db pgxstore.Querier) {
	s.is(s.handle(func(ctx context.Context) error {
		short, cancel := context.WithCancel(ctx)
		tx := must.Get(db.Begin(short))
		must.Get(tx.Exec(short, insert("undone")))
		cancel()
		return errors.Join(tx.Rollback(short), s.book(ctx, "a"))
	}), nil)
	s.booked(0, "undone")
	s.booked(1, "a")
}

func checkHangingStatement(s site[pgx.Tx], db pgxstore.Querier) {
	ctx, cancel := context.WithCancel(s.Context())
	defer cancel()
	late := make(chan error, 1)
	s.is(deliver(ctx, s.consumer(func(ctx context.Context, _ string) error {
		go func() { late <- errorOf(db.Exec(context.WithoutCancel(ctx), "SELECT pg_sleep(60)")) }()
		await.True(s, time.Minute, "the statement runs", func() bool {
			const asleep = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND datname = current_database()"
			return db.QueryRow(s.Context(), asleep).Scan(nil) == nil
		})
		cancel()
		return nil
	}), "m"), context.Canceled)
	if <-late == nil {
		s.Error("the statement was not interrupted")
	}
}
