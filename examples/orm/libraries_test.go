package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	"gorm.io/gorm"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/worker"
)

func TestSqlxStaysInTheTransaction(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, l ledger) {
		root := sqlx.NewDb(l.pool, dialectNames[l.dialect]).Unsafe()
		root.MapperFunc(func(field string) string { return strings.ToLower(strings.TrimPrefix(field, "Booking")) })
		l.wantOnce(t, "sqlx", "a c", func(ctx context.Context, tx *sql.Tx) error {
			type booking struct{ BookingID string }
			db := sqlxIn(ctx, root, tx)
			add := must(db.Preparex(db.Rebind(`INSERT INTO bookings (id) VALUES (?)`)))
			defer add.Close()
			add.MustExec("a")

			undone := must(db.Beginx())
			undone.Stmtx(add).MustExec("b") //nolint:sqlclosecheck // the transaction closes it
			err := undone.Rollback()

			kept := must(db.Beginx())
			_, addErr := kept.NamedExec(`INSERT INTO bookings (id) VALUES (:id)`, booking{"c"})
			var all []booking
			return errors.Join(err, addErr, kept.Commit(), db.Select(&all, `SELECT * FROM bookings ORDER BY id`), equal(fmt.Sprint(all), "[{a} {c}]"))
		})
		if root.DB != l.pool {
			t.Error("the handler has changed the root")
		}
	})
}

// With emit_prepared_queries, sqlc prepares on the pool, and its WithTx calls StmtContext.
func TestAStatementThatThePoolHasPrepared(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, l ledger) {
		take := must(l.pool.Prepare(`UPDATE stocks SET units = units - 1`))
		defer take.Close()
		l.wantOnce(t, "WithTx", "tea=99", func(ctx context.Context, tx *sql.Tx) error {
			inner := must(sqlstore.DB(ctx, tx).Begin())
			_, refused := inner.StmtContext(ctx, take).ExecContext(ctx) //nolint:sqlclosecheck // the transaction closes it
			err := inner.Rollback()
			_, takeErr := tx.StmtContext(ctx, take).ExecContext(ctx) //nolint:sqlclosecheck // the same
			return errors.Join(equal(refused != nil, true), err, takeErr)
		})
	})
}

// Each Transaction sets its tenant, and a policy shows only that tenant's rows.
func TestRowLevelSecurityInEachTransaction(t *testing.T) {
	t.Parallel()
	l := newLedger(t, onPostgreSQL)
	must(l.pool.Exec(`ALTER TABLE bookings ENABLE ROW LEVEL SECURITY;
		GRANT SELECT ON bookings TO pg_monitor;
		DO $$ BEGIN EXECUTE format('GRANT USAGE ON SCHEMA %I TO pg_monitor', current_schema()); END $$;
		CREATE POLICY tenants ON bookings USING (id = current_setting('app.tenant', true))`))
	root := l.openGORM(gorm.Config{}, l.resolver())
	l.wantOnce(t, "tenants", "a b", func(ctx context.Context, tx *sql.Tx) error {
		db := gormIn(ctx, root, tx)
		as := func(set string, args []any, want int) error {
			return db.Transaction(func(db *gorm.DB) error {
				return errors.Join(db.Exec("SELECT set_config('search_path', current_schema(), true); SET LOCAL ROLE pg_monitor").Error,
					db.Exec(set, args...).Error, wantBookings(db, want))
			})
		}
		return errors.Join(book(db, "a"), as("SET LOCAL app.tenant = 'a'", nil, 1), as("SELECT 'no tenant'", nil, 0),
			book(db, "b"), as("SELECT set_config(?, ?, ?)", []any{"app.tenant", "b", true}, 1), as("SELECT 'no tenant'", nil, 0))
	})
}

// One message of a batch fails after its change. The others are applied once.
func TestABatchWithAMessageThatFails(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, l ledger) {
		root := l.openGORM(gorm.Config{PrepareStmt: true}, l.resolver())
		handlers := map[string]handler{"dbresolver": func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
			return gormIn(ctx, root, tx).Model(&Stock{ID: "tea"}).Update("units", gorm.Expr("units - 1")).Error
		}}
		for _, library := range libraries {
			handlers[library.name] = must(library.newHandler(l.pool, l.dialect))
		}
		for name, take := range handlers {
			const messages = 12
			b := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
			for i := range messages {
				must(0, b.Publisher().Publish(t.Context(), []*yekbar.Message{{ID: fmt.Sprint(i), Topic: "orders", Payload: []byte("tea")}}))
			}
			consumer := must(yekbar.NewConsumer(name, l.store, func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
				if err := take(ctx, tx, m); err != nil || m.ID != "7" {
					return err
				}
				return yekbar.Permanent(errLater)
			}, yekbar.Config{}))
			w := must(worker.New(b.Source("orders"), consumer, worker.Config{Batch: worker.Adaptive, Concurrency: 1, Logger: slog.New(slog.DiscardHandler)}))
			ctx, stop := context.WithTimeout(t.Context(), time.Minute)
			go func() {
				for tick := time.Tick(5 * time.Millisecond); ctx.Err() == nil && b.Counts("orders").Acked < messages; {
					<-tick
				}
				stop()
			}()
			if err := w.Run(ctx); err != nil || l.state() != "tea=89" {
				t.Errorf("%s: the worker left %q and returned %v; want tea=89", name, l.state(), err)
			}
			l.reset()
		}
	})
}
