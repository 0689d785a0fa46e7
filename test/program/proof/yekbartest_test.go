package proof_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// With -count=100 this shows that there are no false alarms.
func TestYekbartestPassesARightHandler(t *testing.T) {
	t.Parallel()
	eachStore(t, func(t *testing.T, _ drivers.Driver, try tryFunc) {
		if err := try(t, sell(takeOne)); err != nil {
			t.Error(err)
		}
	})
}

func TestYekbartestCatchesWrongHandlers(t *testing.T) {
	t.Parallel()
	eachStore(t, func(t *testing.T, d drivers.Driver, try tryFunc) {
		for _, w := range wrongHandlers {
			t.Run(w.likely, func(t *testing.T) {
				want := w.onServers
				if d.Dialect == sqlstore.SQLite {
					want = w.onSQLite
				}
				err := try(t, w.handler)
				if want == "" && err == nil {
					return
				}
				if f, ok := errors.AsType[*yekbartest.Failure](err); !ok || f.Check != want || !strings.Contains(f.Likely, w.likely) {
					t.Errorf("want the check %q to fail, got:\n%v", want, err)
				}
			})
		}
	})
}

// Which check finds it depends on the driver: with some, the context can end after the last statement.
func TestYekbartestCatchesAMemoryThatOutlivesCommit(t *testing.T) {
	t.Parallel()
	eachStore(t, func(t *testing.T, _ drivers.Driver, try tryFunc) {
		err := try(t, rememberAtTheEnd)
		if f, ok := errors.AsType[*yekbartest.Failure](err); !ok || !strings.Contains(f.Likely, "in memory before COMMIT") {
			t.Errorf("want a failure that names the memory, got:\n%v", err)
		}
	})
}

func TestYekbartestWithAStatementHandler(t *testing.T) {
	t.Parallel()
	f := sqlFixture(drivers.Named(t, "modernc"), nil)
	plain := f.New
	for text, right := range map[string]bool{takeTea + " - ?": true, "UPDATE stock SET units = ?": false} {
		f.New = func(t testing.TB) yekbartest.Instance[*sql.Tx] {
			in := plain(t)
			in.Consumer = func(s yekbar.Store[*sql.Tx]) (*yekbar.Consumer[*sql.Tx], error) {
				return yekbar.NewStatementConsumer("inventory", s, func(_ context.Context, m *yekbar.Message) ([]yekbar.Statement, error) {
					return []yekbar.Statement{{SQL: text, Args: []any{string(m.Payload)}}}, nil
				}, yekbar.Config{})
			}
			return in
		}
		if err := yekbartest.Try(t, f); (err == nil) != right {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestYekbartestSeesEffectsAndTheOutbox(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		if d.Dialect == sqlstore.PostgreSQL {
			servers.Long(t) // as in eachStore
		}
		tryOutputs(t, sqlFixture(d, nil), d.Dialect != sqlstore.SQLite)
	})
	tryOutputs(t, pgxFixture(drivers.Named(t, "pgx"), nil), true)
}

// tryOutputs tries a handler that plans and adds in its transaction, and then in another one.
func tryOutputs[Tx any](t *testing.T, f yekbartest.Fixture[Tx], twoWriters bool) {
	plain, wrong := f.New, false
	f.WantOutputs = []string{`effect charge: "o-1"`, `effect charge: "o-2"`, `outbox sold: "o-1"`, `outbox sold: "o-2"`}
	f.New = func(t testing.TB) yekbartest.Instance[Tx] {
		in := plain(t)
		in.State = nil
		in.Consumer = func(s yekbar.Store[Tx]) (*yekbar.Consumer[Tx], error) {
			app := service.New(s, service.Config{})
			box, charges := app.OutboxWithoutRelay(outbox.Config{}), app.Effect("charge", effect.HTTP{}.Do, nil, effect.Config{}, worker.Config{})
			return app.Consume("inventory", nil, func(ctx context.Context, tx Tx, m *yekbar.Message) error {
				send := func(ctx context.Context, tx Tx) error {
					return errors.Join(charges.PlanJSON(ctx, tx, "", m.ID), box.AddJSON(ctx, tx, "sold", "", m.ID))
				}
				if wrong {
					return s.InTx(t.Context(), send)
				}
				return send(ctx, tx)
			}, yekbar.Config{Timeout: 30 * time.Second}, worker.Config{}), app.Err()
		}
		return in
	}
	if err := yekbartest.Try(t, f); err != nil {
		t.Error(err)
	}
	if wrong = twoWriters; wrong {
		err := yekbartest.Try(t, f)
		if f, ok := errors.AsType[*yekbartest.Failure](err); !ok || f.Check != yekbartest.CommitFails || f.Found != "effect charge: \"o-1\"\noutbox sold: \"o-1\"" {
			t.Errorf("want both outputs to outlive the rollback, got:\n%v", err)
		}
	}
}

type tryFunc func(*testing.T, handler) error

func eachStore(t *testing.T, run func(*testing.T, drivers.Driver, tryFunc)) {
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		if d.Dialect == sqlstore.PostgreSQL {
			servers.Long(t) // pgxstore shows PostgreSQL, and the other databases show sqlstore
		}
		run(t, d, func(t *testing.T, h handler) error { return yekbartest.Try(t, sqlFixture(d, h)) })
	})
	t.Run("pgxstore", func(t *testing.T) {
		t.Parallel()
		d := drivers.Named(t, "pgx")
		run(t, d, func(t *testing.T, h handler) error { return yekbartest.Try(t, pgxFixture(d, h)) })
	})
}

// fixture returns a shop with two orders of the same article.
func fixture[Tx any](d drivers.Driver, h handler, inTx func(Tx) session, open func(t testing.TB, dsn string, db *sql.DB) (yekbar.Store[Tx], session)) yekbartest.Fixture[Tx] {
	var config yekbar.Config
	if d.Dialect != sqlstore.SQLite {
		config.Timeout = 30 * time.Second // many other tests keep the server busy
	}
	return yekbartest.Fixture[Tx]{
		Messages: []*yekbar.Message{{ID: "o-1", Payload: []byte("1")}, {ID: "o-2", Payload: []byte("2")}},
		New: func(t testing.TB) yekbartest.Instance[Tx] {
			dsn := d.DSN(t)
			db := d.Open(t, dsn, true)
			for _, text := range []string{"CREATE TABLE stock (units INT)", "INSERT INTO stock VALUES (10)", "CREATE TABLE sales (id TEXT)"} {
				if _, err := db.ExecContext(t.Context(), text); err != nil {
					t.Fatal(err)
				}
			}
			store, pool := open(t, dsn, db)
			return yekbartest.Instance[Tx]{
				Store: store,
				State: yekbartest.Rows(db, "SELECT units FROM stock", "SELECT id FROM sales"),
				Consumer: func(s yekbar.Store[Tx]) (*yekbar.Consumer[Tx], error) {
					seen := new(sync.Map)
					return yekbar.NewConsumer("inventory", s, func(ctx context.Context, tx Tx, m *yekbar.Message) error {
						return h(ctx, call{m, inTx(tx), pool, seen})
					}, config)
				},
			}
		},
	}
}

func inSQLTx(tx *sql.Tx) session { return newSession(tx.ExecContext, tx.QueryRowContext) }

func sqlFixture(d drivers.Driver, h handler) yekbartest.Fixture[*sql.Tx] {
	return fixture(d, h, inSQLTx, func(_ testing.TB, _ string, db *sql.DB) (yekbar.Store[*sql.Tx], session) {
		return sqlstore.New(db, d.Dialect, sqlstore.Config{}), newSession(db.ExecContext, db.QueryRowContext)
	})
}

func pgxFixture(d drivers.Driver, h handler) yekbartest.Fixture[pgx.Tx] {
	inTx := func(tx pgx.Tx) session { return newSession(tx.Exec, tx.QueryRow) }
	return fixture(d, h, inTx, func(t testing.TB, dsn string, _ *sql.DB) (yekbar.Store[pgx.Tx], session) {
		pool, err := pgxstore.Open(t.Context(), dsn)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(pool.Close)
		return pgxstore.New(pool, pgxstore.Config{}), newSession(pool.Exec, pool.QueryRow)
	})
}

func newSession[Result any, Row pgx.Row](exec func(context.Context, string, ...any) (Result, error), query func(context.Context, string, ...any) Row) session {
	return session{
		exec: func(ctx context.Context, text string) error {
			_, err := exec(ctx, text)
			return err
		},
		number: func(ctx context.Context, text string) (n int, err error) {
			err = query(ctx, text).Scan(&n)
			return n, err
		},
	}
}
