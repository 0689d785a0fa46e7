package sqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A myISAMShop has the table sales, which ignores ROLLBACK, and the table stock with two rows.
type myISAMShop struct{ *sqlTest }

const addSale = "INSERT INTO sales VALUES (1)"

var errOnce = errors.New("the first attempt fails")

func newMyISAMShop(t *testing.T, d drivers.Driver, f sqlFixture) myISAMShop {
	s := myISAMShop{newSQLTest(t, d, f)}
	s.outside("CREATE TABLE sales (n INT) ENGINE=MyISAM")
	s.outside("CREATE TABLE stock (id INT PRIMARY KEY, units INT)")
	s.outside("INSERT INTO stock VALUES (1, 0), (2, 0)")
	return s
}

// deliver delivers a message twice. Its handler executes change, and then calls fail in its first call.
func (s myISAMShop) deliver(id, change string, fail func(context.Context, *sql.Tx) error) (calls int, state yekbar.State) {
	consumer := must.Get(yekbar.NewConsumer("inventory", s.Store, func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
		calls++
		if _, err := tx.ExecContext(ctx, change); err != nil || calls > 1 {
			return err
		}
		return fail(ctx, tx)
	}, yekbar.Config{}))

	_, first := consumer.Process(s.ctx, &yekbar.Message{ID: id})
	result, err := consumer.Process(s.ctx, &yekbar.Message{ID: id})
	if err != nil {
		s.Fatalf("%s: %v, and then %v", id, first, err)
	}
	return calls, result.State
}

// loseDeadlock makes tx the victim of a deadlock with a transaction that has changed more rows.
func (s myISAMShop) loseDeadlock(ctx context.Context, tx *sql.Tx) error {
	const first, second = "UPDATE stock SET units = units + 1 WHERE id = 1", "UPDATE stock SET units = units + 1 WHERE id = ?"
	other := must.Get(s.direct.BeginTx(s.ctx, nil))
	must.Get(other.Exec("INSERT INTO sales VALUES (0)")) // InnoDB spares a transaction that has done this, unless both have
	must.Get(other.Exec("INSERT INTO stock VALUES (3, 0), (4, 0), (5, 0), (6, 0), (7, 0), (8, 0), (9, 0), (10, 0), (11, 0), (12, 0)"))
	must.Get(other.Exec(second, 2))
	must.Get(tx.ExecContext(ctx, first))

	waited := make(chan error)
	go func() {
		_, err := other.Exec(first)
		waited <- errors.Join(err, other.Rollback())
	}()
	_, err := tx.ExecContext(ctx, second, 2)
	if err == nil {
		s.Error("the handler has won the deadlock")
	}
	must.Succeed(s, <-waited)
	return err
}

func TestAChangeThatIsNotRolledBackIsNotRepeated(t *testing.T) {
	t.Parallel()
	failOnce := func(context.Context, *sql.Tx) error { return errOnce }
	drivers.MariaDBAndMySQL(t, func(t *testing.T, d drivers.Driver) {
		s := newMyISAMShop(t, d, sqlFixture{})
		for name, fail := range map[string]func(context.Context, *sql.Tx) error{
			"an error":   failOnce,
			"a deadlock": s.loseDeadlock,
			"a lost connection": func(ctx context.Context, tx *sql.Tx) error {
				ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond) // the driver then closes the connection
				defer cancel()
				_, err := tx.ExecContext(ctx, "DO SLEEP(1)")
				return err
			},
		} {
			if calls, state := s.deliver(name, addSale, fail); calls != 1 || state != yekbar.StateDead {
				t.Errorf("after %s: %d calls, and the message is %s; want one call and a dead letter", name, calls, state)
			}
		}

		if calls, state := newMyISAMShop(t, d, unguarded).deliver("plain", addSale, failOnce); calls != 1 || state != yekbar.StateDead {
			t.Errorf("without the guard: %d calls, and the message is %s; want one call and a dead letter", calls, state)
		}

		// Handlers that don't fail, or leave nothing behind, go on as before.
		if calls, state := s.deliver("right", addSale, func(context.Context, *sql.Tx) error { return nil }); calls != 1 || state != yekbar.StateApplied {
			t.Errorf("without a failure: %d calls, and the message is %s", calls, state)
		}
		if calls, state := s.deliver("InnoDB", "UPDATE stock SET units = (SELECT count(*) FROM sales)", failOnce); calls != 2 || state != yekbar.StateApplied {
			t.Errorf("after a change of InnoDB: %d calls, and the message is %s; want a retry", calls, state)
		}
	})
}

// The server is the test's own, because other tests have tables of MyISAM.
func TestAChangeOfATemporaryTableIsRetried(t *testing.T) {
	t.Parallel()
	d := drivers.Named(t, "mysql").On(servers.StartMariaDB(t, servers.Options{}).NewDatabase)
	s := myISAMShop{newSQLTest(t, d, sqlFixture{})}

	calls, state := s.deliver("temporary", "CREATE TEMPORARY TABLE IF NOT EXISTS scratch (n INT) ENGINE=MEMORY", func(ctx context.Context, tx *sql.Tx) error {
		must.Get(tx.ExecContext(ctx, "INSERT INTO scratch VALUES (1)"))
		return errOnce
	})
	if calls != 2 || state != yekbar.StateApplied {
		t.Errorf("%d calls, and the message is %s; want a retry", calls, state)
	}
}
