package sqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// The tests of sqlstore.DB with ORMs are in examples/orm.

// addOne changes the counter that sqlTest.attempt has just set to 1.
const addOne = "UPDATE storetest_counters SET n = n + 1"

// nested executes a text in a transaction of db, and then calls end.
func nested(ctx context.Context, db *sql.DB, text string, end func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	_, err = tx.Exec(text)
	return errors.Join(err, end(tx))
}

var dbCases = []struct {
	name    string
	counter int    // afterwards
	problem string // a part of the attempt's error
	handle  func(context.Context, *sql.DB) error
}{
	{"Commit commits nothing yet", 0, "later", func(ctx context.Context, db *sql.DB) error {
		return errors.Join(nested(ctx, db, addOne, (*sql.Tx).Commit), errors.New("later"))
	}},
	{"Rollback forgives a failure", 2, "<nil>", func(ctx context.Context, db *sql.DB) error {
		_ = nested(ctx, db, "nonsense", (*sql.Tx).Rollback)
		return nested(ctx, db, addOne, (*sql.Tx).Commit)
	}},
	{"Rollback undoes no change of another goroutine", 21, "<nil>", func(ctx context.Context, db *sql.DB) error {
		var all sync.WaitGroup
		for range 10 {
			all.Go(func() { _ = nested(ctx, db, addOne, (*sql.Tx).Rollback) })
			all.Go(func() { _ = nested(ctx, db, addOne, (*sql.Tx).Commit) })
			all.Go(func() { _, _ = db.Exec(addOne) })
		}
		all.Wait()
		return nil
	}},
	{"a prepared statement runs while rows are read", 3, "<nil>", func(_ context.Context, db *sql.DB) error {
		add, err := db.Prepare(addOne)
		if err != nil {
			return err
		}
		defer add.Close()
		rows, err := db.Query("SELECT 'a' UNION SELECT NULL")
		if err != nil {
			return err
		}
		defer rows.Close()
		for err == nil && rows.Next() {
			_, err = add.Exec()
		}
		return errors.Join(err, rows.Err())
	}},
	{"a hidden error", 0, "ROLLBACK", func(_ context.Context, db *sql.DB) error {
		_, _ = db.Exec("nonsense")
		return nil
	}},
	{"COMMIT as a text", 0, "ended or left", func(_ context.Context, db *sql.DB) error {
		_, err := db.Exec("COMMIT")
		return err
	}},
	{"a forgotten Commit", 0, "did not end it", func(ctx context.Context, db *sql.DB) error {
		return nested(ctx, db, addOne, func(*sql.Tx) error { return nil })
	}},
	{"a rollback by the context", 0, "did not end it", func(ctx context.Context, db *sql.DB) error {
		ctx, cancel := context.WithCancel(ctx)
		return nested(ctx, db, addOne, func(*sql.Tx) error {
			cancel()
			_, err := db.Exec(addOne) // waits for that rollback
			return err
		})
	}},
	{"the DB beside its own transaction", 0, "use only that transaction", func(ctx context.Context, db *sql.DB) error {
		return nested(ctx, db, addOne, func(*sql.Tx) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, err := db.ExecContext(ctx, addOne)
			return err
		})
	}},
	{"a higher isolation level", 0, "Config.Isolation", func(ctx context.Context, db *sql.DB) error {
		_, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelLinearizable})
		return err
	}},
}

func TestDBOverAHandlersTransaction(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		s := newSQLTest(t, d, sqlFixture{})
		for i, c := range dbCases {
			var db *sql.DB
			_, err := s.attempt(s.ctx, fmt.Sprint(i), func(ctx context.Context, tx *sql.Tx) error {
				db = sqlstore.DB(ctx, tx)
				return c.handle(ctx, db)
			})
			if _, late := db.Exec(addOne); late == nil {
				t.Errorf("%s: the DB works after its transaction", c.name)
			}
			if _, counter := s.stored(fmt.Sprint(i)); counter != c.counter || !strings.Contains(fmt.Sprint(err), c.problem) {
				t.Errorf("%s: the counter is %d and the error %v; want %d and %q", c.name, counter, err, c.counter, c.problem)
			}
		}
		// A missing table is not the message's fault, also behind a savepoint.
		_, err := s.attempt(s.ctx, "m", func(ctx context.Context, tx *sql.Tx) error {
			return nested(ctx, sqlstore.DB(ctx, tx), "DELETE FROM nowhere", (*sql.Tx).Rollback)
		})
		s.wantError(err, yekbar.ErrEnvironment)
	})
}

func TestDBOverYourOwnTransaction(t *testing.T) {
	t.Parallel()
	drivers.MariaDBThenMySQL(t, func(t *testing.T, d drivers.Driver) {
		s := newSQLTest(t, d, sqlFixture{})
		s.outside("CREATE PROCEDURE two_results() BEGIN SELECT 1; SELECT 'b', 2; END")
		tx, err := s.direct.Begin()
		if err != nil {
			t.Fatal(err)
		}
		db := sqlstore.DB(s.ctx, tx)
		rows, err := db.Query("CALL two_results()")
		if err != nil {
			t.Fatal(err)
		}
		defer rows.Close()
		var text string
		if !rows.NextResultSet() || !rows.Next() || rows.Scan(&text, new(int)) != nil || text != "b" {
			t.Errorf("the second result is %q: %v", text, rows.Err())
		}
		if err := errors.Join(s.Add(s.ctx, tx, "own", 1), nested(s.ctx, db, addOne, (*sql.Tx).Rollback), db.Close(), tx.Commit()); err != nil {
			t.Fatal(err)
		}
		s.want("own", 0, 1)
	})
}
