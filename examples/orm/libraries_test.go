package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	"github.com/uptrace/bun"
	"gorm.io/gorm"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/examples/orm/ent"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A bunPlugin is a query hook, and a resolver that sends every query to a replica.
type bunPlugin struct {
	replica        *sql.DB
	begun, queries atomic.Int32
}

func (p *bunPlugin) Init(*bun.DB)                                     { p.begun.Add(1) }
func (p *bunPlugin) AfterQuery(context.Context, *bun.QueryEvent)      { p.queries.Add(1) }
func (p *bunPlugin) ResolveConn(context.Context, bun.Query) bun.IConn { return p.replica }
func (p *bunPlugin) Close() error                                     { return nil }

func (p *bunPlugin) BeforeQuery(ctx context.Context, _ *bun.QueryEvent) context.Context { return ctx }

func TestBunStaysInTheTransaction(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, l ledger) {
		p := &bunPlugin{replica: l.other}
		root := bun.NewDB(l.pool, bunDialect(l.dialect), bun.WithConnResolver(p)).WithQueryHook(p)
		l.wantOnce(t, "bun", "a c e", func(ctx context.Context, tx *sql.Tx) error {
			add := func(db bun.IDB, id string) error {
				_, err := db.NewInsert().Model(&Stock{ID: id}).Exec(ctx)
				return err
			}
			addAndFail := func(db bun.IDB, id string) error {
				return expect(errLater, db.RunInTx(ctx, nil, func(_ context.Context, tx bun.Tx) error { return errors.Join(add(tx, id), errLater) }))
			}
			db := bunIn(ctx, root, tx, p)
			conn := must(db.Conn(ctx))
			defer conn.Close()
			err := errors.Join(add(db, "a"), addAndFail(db, "b"), add(conn, "e"),
				db.RunInTx(ctx, nil, func(_ context.Context, tx bun.Tx) error { return errors.Join(add(tx, "c"), addAndFail(tx, "d")) }))
			n, countErr := db.NewSelect().Model(&[]Stock{}).Limit(1).ScanAndCount(ctx) // in two goroutines
			return errors.Join(err, countErr, equal(n, 4))
		})
		if p.begun.Load() != 1 || p.queries.Load() == 0 {
			t.Errorf("the hook was initialized %d times, and saw %d queries", p.begun.Load(), p.queries.Load())
		}
	})
}

func TestEntStaysInTheTransaction(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, l ledger) {
		l.wantOnce(t, "ent", "a b d tea=99", func(ctx context.Context, tx *sql.Tx) error {
			var calls []string
			client := entIn(ctx, dialectNames[l.dialect], tx, func(next ent.Mutator) ent.Mutator {
				return ent.MutateFunc(func(ctx context.Context, m ent.Mutation) (ent.Value, error) {
					if m.Op().Is(ent.OpUpdateOne) {
						calls = append(calls, "hook")
					}
					return next.Mutate(ctx, m)
				})
			})
			stock := func(c *ent.StockClient, id string) *ent.StockCreate { return c.Create().SetID(id).SetUnits(1) }
			client.Stock.CreateBulk(stock(client.Stock, "a"), stock(client.Stock, "b")).ExecX(ctx)
			client.Stock.UpdateOneID("tea").AddUnits(-1).ExecX(ctx) // begins a transaction, as edges do

			undone := must(client.Tx(ctx))
			undone.OnRollback(func(next ent.Rollbacker) ent.Rollbacker { calls = append(calls, "rollback"); return next })
			stock(undone.Stock, "c").ExecX(ctx)
			err := errors.Join(equal(ent.IsConstraintError(stock(undone.Stock, "a").Exec(ctx)), true), undone.Rollback())

			kept := must(client.Tx(ctx))
			kept.OnCommit(func(next ent.Committer) ent.Committer { calls = append(calls, "commit"); return next })
			stock(kept.Stock, "d").ExecX(ctx)
			return errors.Join(err, kept.Commit(), equal(client.Stock.Query().CountX(ctx), 4), equal(fmt.Sprint(calls), "[hook rollback commit]"))
		})
	})
}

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
