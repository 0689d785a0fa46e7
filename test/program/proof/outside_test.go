package proof_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

type use = func(context.Context) error

// A way sends a statement through a pool.
type way = func(ctx context.Context, statement string) error

const (
	createNotes = "CREATE TABLE notes (n int)"
	addNote     = "INSERT INTO notes VALUES (1)"
	countNotes  = "SELECT count(*) FROM notes"
)

// readsOf returns statements that a handler may send through the pool.
func readsOf(d sqlstore.Dialect) []string {
	reads := []string{countNotes, "WITH RECURSIVE up(n) AS (SELECT 1 UNION SELECT n + 1 FROM up WHERE n < 3) SELECT n FROM up"}
	if d == sqlstore.PostgreSQL {
		reads = append(reads, "SELECT md5(n::text) FROM generate_series(1, 3) n")
	}
	return reads
}

func TestAHandlerCannotWriteThroughThePool(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		store, db := d.Store(t, sqlstore.Config{})
		must.Get(db.Exec(createNotes))

		ways := waysOfSQL(db)
		if d.Dialect != sqlstore.SQLite { // there a handler can't begin a second transaction
			ways["InTx"] = func(ctx context.Context, statement string) error {
				return store.InTx(ctx, func(ctx context.Context, tx *sql.Tx) error {
					_, err := tx.ExecContext(ctx, statement)
					return err
				})
			}
		}
		checkOutside(t, store, d.Dialect, db, ways)
	})

	t.Run("pgxstore", func(t *testing.T) {
		pool := must.Get(pgxstore.Open(t.Context(), servers.PostgreSQL(t)+"&pool_max_conns=8"))
		defer pool.Close()
		store := pgxstore.New(pool, pgxstore.Config{})
		must.Succeed(t, store.Migrate(t.Context()))
		must.Get(pool.Exec(t.Context(), createNotes))

		db := stdlib.OpenDBFromPool(pool)
		defer db.Close()
		ways := waysOfPgx(pool)
		ways["database/sql"] = waysOfSQL(db)["Exec"]
		ways["InTx"] = func(ctx context.Context, statement string) error {
			return store.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
				_, err := tx.Exec(ctx, statement)
				return err
			})
		}
		checkOutside(t, store, sqlstore.PostgreSQL, db, ways)

		// The handler itself gets Yekbar's error too.
		uses := map[string]use{
			"CopyFrom": func(ctx context.Context) error {
				_, err := pool.CopyFrom(ctx, pgx.Identifier{"notes"}, []string{"n"}, pgx.CopyFromRows([][]any{{1}}))
				return err
			},
		}
		for name, send := range waysOfPgx(pool) {
			uses[name] = func(ctx context.Context) error { return send(ctx, addNote) }
		}
		for name, u := range uses {
			var got error
			_ = handleTwo(t.Context(), store, "Handler", func(ctx context.Context) error {
				got = u(ctx)
				return got
			})
			if !errors.Is(got, yekbar.ErrOutside) {
				t.Errorf("%s: the handler got %v, want ErrOutside", name, got)
			}
		}
	})
}

func waysOfSQL(db *sql.DB) map[string]way {
	return map[string]way{
		"Exec": func(ctx context.Context, statement string) error {
			_, err := db.ExecContext(ctx, statement)
			return err
		},
		"Query": func(ctx context.Context, statement string) error {
			err := db.QueryRowContext(ctx, statement).Scan(new(any))
			if errors.Is(err, sql.ErrNoRows) {
				return nil
			}
			return err
		},
		"a prepared statement": func(ctx context.Context, statement string) error {
			prepared := must.Get(db.Prepare(statement))
			defer prepared.Close()
			_, err := prepared.ExecContext(ctx)
			return err
		},
		"a transaction": func(ctx context.Context, statement string) error {
			tx, err := db.BeginTx(ctx, &sql.TxOptions{ReadOnly: statement == countNotes})
			if err != nil {
				return err
			}
			_, err = tx.Exec(statement) // without the handler's context
			return errors.Join(err, tx.Commit())
		},
	}
}

func waysOfPgx(pool *pgxpool.Pool) map[string]way {
	return map[string]way{
		"Exec": func(ctx context.Context, statement string) error {
			_, err := pool.Exec(ctx, statement)
			return err
		},
		"Query": func(ctx context.Context, statement string) error {
			rows, _ := pool.Query(ctx, statement)
			rows.Close()
			return rows.Err()
		},
		"a batch": func(ctx context.Context, statement string) error {
			var batch pgx.Batch
			batch.Queue("SELECT 1")
			batch.Queue(statement)
			return pool.SendBatch(ctx, &batch).Close()
		},
		"a named statement": func(ctx context.Context, statement string) error {
			return pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
				name := rand.Text()
				must.Get(conn.Conn().Prepare(ctx, name, statement))
				_, err := conn.Exec(ctx, name)
				return err
			})
		},
		"a transaction": func(ctx context.Context, statement string) error {
			var options pgx.TxOptions
			if statement == countNotes {
				options.AccessMode = pgx.ReadOnly
			}
			return pgx.BeginTxFunc(ctx, pool, options, func(tx pgx.Tx) error {
				_, err := tx.Exec(context.Background(), statement)
				return err
			})
		},
	}
}

// handleTwo lets a new consumer with this kind of handler process two messages.
func handleTwo[Tx any](ctx context.Context, store yekbar.Store[Tx], kind string, u use) error {
	var consumer *yekbar.Consumer[Tx]
	switch kind {
	case "Handler":
		consumer = must.Get(yekbar.NewConsumer("inventory", store, func(ctx context.Context, _ Tx, _ *yekbar.Message) error { return u(ctx) }, yekbar.Config{}))
	case "BatchHandler":
		consumer = must.Get(yekbar.NewBatchConsumer("inventory", store, func(ctx context.Context, _ Tx, _ []*yekbar.Message) error { return u(ctx) }, yekbar.Config{}))
	case "StatementHandler":
		consumer = must.Get(yekbar.NewStatementConsumer("inventory", store, func(ctx context.Context, _ *yekbar.Message) ([]yekbar.Statement, error) {
			return nil, u(ctx)
		}, yekbar.Config{}))
	}

	results := consumer.ProcessBatch(ctx, []*yekbar.Message{{ID: rand.Text()}, {ID: rand.Text()}})
	return errors.Join(results[0].Err, results[1].Err)
}

func checkOutside[Tx any](t *testing.T, store yekbar.Store[Tx], d sqlstore.Dialect, db *sql.DB, ways map[string]way) {
	notes := func() (n int) {
		must.Succeed(t, db.QueryRow(countNotes).Scan(&n))
		return n
	}

	for _, kind := range []string{"Handler", "BatchHandler", "StatementHandler"} {
		want := func(what string, want error, u use) {
			if err := handleTwo(t.Context(), store, kind, u); !errors.Is(err, want) || errors.Is(err, yekbar.ErrUnavailable) {
				t.Errorf("%s in a %s: got %v, want %v", what, kind, err, want)
			}
		}

		for name, send := range ways {
			before := notes()
			want(name, yekbar.ErrOutside, func(ctx context.Context) error { return send(ctx, addNote) })
			want(name+" with a hidden error", yekbar.ErrOutside, func(ctx context.Context) error {
				_ = send(ctx, addNote)
				return nil
			})
			if got := notes(); got != before {
				t.Errorf("%s in a %s: refused statements have added %d rows", name, kind, got-before)
			}

			for _, read := range readsOf(d) {
				want(name+" with "+read, nil, func(ctx context.Context) error { return send(ctx, read) })
			}

			if d != sqlstore.SQLite { // its only writer is the handler's transaction
				want(name+" on purpose", nil, func(ctx context.Context) error { return send(yekbar.Outside(ctx), addNote) })
				if notes() == before {
					t.Errorf("%s in a %s: the write on purpose is missing", name, kind)
				}
			}
		}

		want("the store's own use", nil, func(ctx context.Context) error {
			_, statsErr := whole.Backend(store).OutboxQueue().Stats(ctx)
			_, countErr := whole.Backend(store).CountHeld(ctx, "inventory")
			return errors.Join(statsErr, countErr)
		})
		if !storage.HasOneWriter(whole.Backend(store)) { // on SQLite a handler can't begin a second transaction
			want("a nested Process", nil, func(ctx context.Context) error {
				return handleTwo(ctx, store, kind, func(context.Context) error { return nil })
			})
			want("the pool in a nested Process", yekbar.ErrOutside, func(ctx context.Context) error {
				return handleTwo(ctx, store, kind, func(ctx context.Context) error { return ways["Exec"](ctx, addNote) })
			})
		}
	}
}

// A noteTracer counts the statements that count notes.
type noteTracer struct{ counted atomic.Int64 }

func (n *noteTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	if q.SQL == countNotes {
		n.counted.Add(1)
	}
	return ctx
}

func (*noteTracer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// The statements of a pool's hooks are no handler's, and a tracer may also be set after the guard.
func TestTheGuardKeepsHooksAndTracers(t *testing.T) {
	t.Parallel()
	config, tracer := must.Get(pgxpool.ParseConfig(servers.PostgreSQL(t))), new(noteTracer)
	config.PrepareConn = func(ctx context.Context, conn *pgx.Conn) (bool, error) {
		_, err := conn.Exec(ctx, "DO $$BEGIN END$$")
		return true, err
	}
	pgxstore.Guard(config)
	config.ConnConfig.Tracer = tracer

	pool := must.Get(pgxpool.NewWithConfig(t.Context(), config))
	defer pool.Close()
	store, send := pgxstore.New(pool, pgxstore.Config{}), waysOfPgx(pool)["Exec"]
	must.Succeed(t, store.Migrate(t.Context()))
	must.Succeed(t, send(t.Context(), createNotes))

	must.Succeed(t, handleTwo(t.Context(), store, "Handler", func(ctx context.Context) error { return send(ctx, countNotes) }))
	if got := tracer.counted.Load(); got != 2 {
		t.Errorf("the tracer has seen %d reads, want 2", got)
	}
	if err := handleTwo(t.Context(), store, "Handler", func(ctx context.Context) error { return send(ctx, addNote) }); !errors.Is(err, yekbar.ErrOutside) {
		t.Errorf("got %v, want ErrOutside", err)
	}
}

func TestAConsumerNeedsTheGuard(t *testing.T) {
	t.Parallel()
	url := servers.PostgreSQL(t)
	pool, db := must.Get(pgxpool.New(t.Context(), url)), drivers.Named(t, "pgx").Open(t, url, false)
	defer pool.Close()

	// A store without handlers needs none.
	must.Succeed(t, pgxstore.New(pool, pgxstore.Config{}).Migrate(t.Context()))
	must.Succeed(t, sqlstore.New(db, sqlstore.PostgreSQL, sqlstore.Config{}).Check(t.Context()))

	checkGuardIsNeeded(t, "pgxstore.Open", func(reason string) yekbar.Store[pgx.Tx] {
		return pgxstore.New(pool, pgxstore.Config{AllowUnguarded: reason})
	})
	checkGuardIsNeeded(t, "sqlstore.Open", func(reason string) yekbar.Store[*sql.Tx] {
		return sqlstore.New(db, sqlstore.PostgreSQL, sqlstore.Config{AllowUnguarded: reason})
	})
}

func checkGuardIsNeeded[Tx any](t *testing.T, open string, store func(reason string) yekbar.Store[Tx]) {
	_, err := yekbar.NewConsumer("inventory", store(""), func(context.Context, Tx, *yekbar.Message) error { return nil }, yekbar.Config{})
	if text := fmt.Sprint(err); !strings.Contains(text, open) || !strings.Contains(text, "AllowUnguarded") {
		t.Errorf("got %v, want a refusal that names %s and AllowUnguarded", err, open)
	}
	must.Succeed(t, handleTwo(t.Context(), store("no handler has the pool"), "Handler", func(context.Context) error { return nil }))
}
