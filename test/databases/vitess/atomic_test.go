package vitess_test

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// cure is a part of the error of a transaction that reaches a second shard.
const cure = "Give each shard its own store"

// cut kills the connection between Vitess and MySQL that has changed a ledger.
func cut(t *testing.T, behind *sql.DB) {
	const writers = `SELECT DISTINCT processlist_id FROM performance_schema.data_locks
		JOIN performance_schema.threads USING (thread_id) WHERE object_name = 'ledger'`
	ids := column(t, behind, writers)
	if len(ids) != 1 {
		t.Errorf("the connections %v have changed a ledger, want one", ids)
		return
	}
	must.Get(behind.Exec("KILL " + ids[0]))
	if !await.Within(patience, func() bool { return column(t, behind, writers) == nil }) {
		t.Error("the killed connection keeps its locks")
	}
}

// The shard with the handler's row loses its connection just before COMMIT, 20 times.
func TestCutConnections(t *testing.T) {
	c := start(t, nil)
	behind := c.behind(t, "main")
	for _, test := range []struct {
		name, target, table string
		twin                bool
		first               error
		lost                int
	}{
		{name: "with a shard target", target: "shop:80-", table: "ledger", first: yekbar.ErrCommitUnknown},
		{name: "without one", target: "main", table: "ledger", first: yekbar.ErrCommitUnknown},
		{name: "without one, to another keyspace", target: "main", table: "shop.ledger", first: yekbar.ErrEnvironment},
		{name: "wrong twin: the default mode of Vitess", target: "main", table: "shop.ledger", twin: true, first: yekbar.ErrCommitUnknown, lost: 20},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := c.siteOver(t, open(t, c.Target(test.target), !test.twin), sqlstore.Config{AllowUnguarded: "the guard would stop the twin"})
			cutOff := s.consumer(func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
				if test.twin {
					must.Get(tx.ExecContext(ctx, "SET transaction_mode = 'multi'"))
				}
				err := book(test.table)(ctx, tx, m)
				if err == nil {
					cut(t, behind)
				}
				return err
			})
			again, byRows := s.consumer(book("ledger")), map[int]int{}
			for range 20 {
				m := message(high)
				_, err := cutOff.Process(t.Context(), m)
				wantError(t, err, test.first, "")
				must.Get(again.Process(t.Context(), m))
				byRows[s.rows(t, m)]++
			}
			if byRows[0] != test.lost || byRows[1] != 20-test.lost {
				t.Errorf("messages by their number of rows: %v; want %d with none, and the others with one", byRows, test.lost)
			}
		})
	}
}

func TestAHandlerStaysOnItsShard(t *testing.T) {
	c := start(t, map[string]string{"mysql-server-version": "8.0.40"}) // this version doesn't name Vitess
	eachTarget(t, func(t *testing.T, target string) {
		s, elsewhere := c.site(t, target), book(map[string]string{"main": "shop.ledger", "shop:80-": "main.ledger"}[target])
		// Vitess rolls back at the error, and would commit each later statement alone.
		for name, h := range map[string]yekbar.Handler[*sql.Tx]{
			"it returns the error": elsewhere,
			"it hides the error": func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
				_, _ = elsewhere(ctx, tx, m), book("ledger")(ctx, tx, m)
				return nil
			},
			"it goes on after a savepoint": func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
				err := sqlstore.Savepoint(ctx, tx, func(ctx context.Context) error { return elsewhere(ctx, tx, m) })
				return cmp.Or(err, book("ledger")(ctx, tx, m))
			},
		} {
			t.Run(name, func(t *testing.T) {
				m := message(high)
				_, err := s.consumer(h).Process(t.Context(), m)
				wantError(t, err, yekbar.ErrEnvironment, cure)
				s.wantNothingStored(t, m)
			})
		}
		t.Run("it has no guard", func(t *testing.T) {
			s, m := c.siteOver(t, open(t, c.Target(target), false), sqlstore.Config{AllowUnguarded: "a test"}), message(high)
			_, err := s.consumer(elsewhere).Process(t.Context(), m)
			wantError(t, err, yekbar.ErrEnvironment, cure)
			s.wantNothingStored(t, m)
		})
		for _, statement := range []string{
			"CREATE TEMPORARY TABLE scratch (n INT PRIMARY KEY)", "DROP TEMPORARY TABLE IF EXISTS scratch", "/*!80000 CREATE TEMPORARY TABLE scratch (n INT) */",
			"/* next */ use `shop:-80`", "SET @a = 1, @@Transaction_Mode = 'multi'",
		} {
			t.Run(statement, func(t *testing.T) {
				m := message(high)
				_, err := s.consumer(func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
					_, err := tx.ExecContext(ctx, statement)
					return errors.Join(err, errors.New("the handler fails"))
				}).Process(t.Context(), m)
				wantError(t, err, yekbar.ErrBoundary, "refused, nothing is stored")
				s.wantNothingStored(t, m)
			})
		}
	})
	t.Run("it reads another keyspace", func(t *testing.T) {
		s := c.site(t, "main")
		read := func(query string, args ...any) error {
			_, err := s.consumer(func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
				return cmp.Or(tx.QueryRowContext(ctx, query, args...).Scan(new(int)), book("ledger")(ctx, tx, m))
			}).Process(t.Context(), message(high))
			return err
		}
		must.Succeed(t, read("SELECT COUNT(*) FROM shop.ledger"))
		// Vitess counts the preparing of a query as a write.
		wantError(t, read("SELECT COUNT(*) FROM shop.ledger WHERE tenant = ?", high), yekbar.ErrEnvironment, "To read them, use another pool")
	})
}

func TestATransactionOfTheUserStaysOnItsShard(t *testing.T) {
	c := start(t, nil)
	s := c.site(t, "main")
	box, queue := must.Get(outbox.New(s.Store, outbox.Config{})), queuePublisher(s.db)
	for name, own := range map[string]yekbar.Handler[*sql.Tx]{
		"ClaimTx": func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
			_, err := yekbar.ClaimTx(ctx, s.Store, tx, "books", m)
			return err
		},
		"Add":       func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error { return box.Add(ctx, tx, m) },
		"PublishTx": func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error { return queue.PublishTx(ctx, tx, m) },
		"Plan":      newEffect(s.Store).Plan,
	} {
		for course, steps := range map[string][2]yekbar.Handler[*sql.Tx]{
			"on one shard": {own, book("ledger")}, "before another shard": {own, book("shop.ledger")}, "after another shard": {book("shop.ledger"), own},
		} {
			t.Run(name+" "+course, func(t *testing.T) {
				tx, m := must.Get(s.db.Begin()), message(high)
				must.Succeed(t, steps[0](t.Context(), tx, m))
				err := steps[1](t.Context(), tx, m)
				must.Succeed(t, tx.Commit())
				if allowed := course == "on one shard"; (err == nil) != allowed || (s.rows(t, m) == 1) != allowed {
					t.Errorf("%d rows are committed; the error is %v", s.rows(t, m), err)
				}
			})
		}
	}
	t.Run("it was begun on the pool of another shard", func(t *testing.T) {
		s, tx := c.site(t, "shop:80-"), must.Get(c.site(t, "shop:-80").db.Begin())
		_, err := yekbar.ClaimTx(t.Context(), s.Store, tx, "books", message(high))
		wantError(t, err, yekbar.ErrEnvironment, "begin it on the store's pool")
		must.Succeed(t, tx.Rollback())
	})
}

// An aborter makes Vitess roll back right after a duplicate key, as its time limit could.
type aborter struct{ driver.Connector }

func (a aborter) Connect(ctx context.Context) (driver.Conn, error) {
	c, err := a.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return &abortedConn{Conn: c, QueryerContext: c.(driver.QueryerContext)}, nil
}

type abortedConn struct {
	driver.Conn
	driver.QueryerContext
	duplicate bool
}

func (c *abortedConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if c.duplicate {
		query = "DELETE FROM shop.ledger"
	}
	result, err := c.Conn.(driver.ExecerContext).ExecContext(ctx, query, args)
	c.duplicate = sqlerror.StateOrNumber(err) == "1062"
	return result, err
}

// The connection survives that rollback, and each later statement would be committed alone.
func TestADuplicateHidesNoRollback(t *testing.T) {
	c := start(t, nil)
	db := sql.OpenDB(sqlstore.Guard(aborter{must.Get(mysql.NewConnector(must.Get(servers.MariaDBConfig(c.Target("main")))))}))
	defer db.Close()
	s, m := c.siteOver(t, db, sqlstore.Config{}), message(high)
	charges := newEffect(s.Store)
	consumer := s.consumer(func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
		return errors.Join(charges.PlanJSON(ctx, tx, "the same charge", 1), book("ledger")(ctx, tx, m))
	})
	must.Get(consumer.Process(t.Context(), message(high)))
	if _, err := consumer.Process(t.Context(), m); err == nil {
		t.Error("the attempt counts as committed")
	}
	s.wantNothingStored(t, m)
}
