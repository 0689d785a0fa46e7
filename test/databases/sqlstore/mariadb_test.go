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

	"github.com/go-sql-driver/mysql"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// unguarded makes the same store over a plain *sql.DB. With it a test shows
// what the guard prevents.
var unguarded = sqlFixture{unguarded: true, config: sqlstore.Config{AllowUnguarded: "it shows what the guard is for"}}

func wantNumber(t testing.TB, err error, number uint16) {
	t.Helper()
	var e *mysql.MySQLError
	if !errors.As(err, &e) || e.Number != number {
		t.Errorf("error %v, want number %d", err, number)
	}
}

// Error 1062 of a user's table is the message's own error, even if its text
// looks like that of a duplicate claim.
func TestMariaDBForeignDuplicate(t *testing.T) {
	t.Parallel()
	drivers.MariaDBAndMySQL(t, func(t *testing.T, d drivers.Driver) {
		s := newSQLTest(t, d, sqlFixture{})
		s.outside("CREATE TABLE yekbar_processed_messages_2 (consumer_name VARBINARY(255), message_id VARBINARY(512), PRIMARY KEY (consumer_name, message_id))")
		s.outside("INSERT INTO yekbar_processed_messages_2 VALUES ('test', 'm-1')")
		for _, ignore := range []bool{false, true} {
			_, err := s.attempt(s.ctx, "m-1", func(ctx context.Context, tx *sql.Tx) error {
				err := s.exec(tx, "INSERT INTO yekbar_processed_messages_2 VALUES ('test', 'm-1')")
				wantNumber(t, err, 1062)
				if ignore {
					return nil
				}
				return err
			})
			wantNumber(t, err, 1062)
			if ignore {
				s.wantError(err, yekbar.ErrRolledBack)
			}
			s.want("m-1", 0, 0)
		}
		if !s.settle("m-1") {
			t.Error("the message was taken for a duplicate")
		}
	})
}

// deadlock makes the handler of the message "victim" the victim of a deadlock.
// The handler ignores the error and goes on. refused is the error of its next
// statement, err that of the attempt.
func deadlock(t *testing.T, s *sqlTest) (refused, err error) {
	t.Helper()
	s.outside("CREATE TABLE weight (n INT)")
	for _, key := range []string{"a", "b", "c"} {
		s.outside("INSERT INTO storetest_counters VALUES ('" + key + "', 0)")
	}
	other, err := s.direct.BeginTx(s.ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = other.Rollback() }() // it fails if the transaction has ended
	// InnoDB rolls back the transaction that changed fewer rows.
	if err := s.exec(other, "INSERT INTO weight VALUES (1)"+strings.Repeat(", (1)", 99)); err != nil {
		t.Fatal(err)
	}
	if err := s.exec(other, "UPDATE storetest_counters SET n = n + 100 WHERE name = 'a'"); err != nil {
		t.Fatal(err)
	}
	var wait sync.WaitGroup
	defer wait.Wait()
	_, err = s.attempt(s.ctx, "victim", func(ctx context.Context, tx *sql.Tx) error {
		if err := s.exec(tx, "UPDATE storetest_counters SET n = n + 1 WHERE name = 'b'"); err != nil {
			return err
		}
		wait.Go(func() {
			if err := s.exec(other, "UPDATE storetest_counters SET n = n + 100 WHERE name = 'b'"); err != nil {
				t.Errorf("the other transaction: %v", err)
			}
		})
		if err := s.Blocked(s.ctx, 1); err != nil {
			return err
		}
		wantNumber(t, s.exec(tx, "UPDATE storetest_counters SET n = n + 1 WHERE name = 'a'"), 1213)
		wait.Wait()
		refused = s.exec(tx, "UPDATE storetest_counters SET n = n + 1 WHERE name = 'c'")
		return nil
	})
	return refused, err
}

// After a deadlock, error 1213, MariaDB has rolled back the whole transaction.
// Each later statement would be committed by itself, so the guard refuses it.
func TestMariaDBNothingAfterDeadlock(t *testing.T) {
	t.Parallel()
	drivers.MariaDBAndMySQL(t, func(t *testing.T, d drivers.Driver) {
		s := newSQLTest(t, d, sqlFixture{})
		refused, err := deadlock(t, s)
		if refused == nil {
			t.Error("a statement after the deadlock was executed")
		}
		s.wantError(err, yekbar.ErrTransient, yekbar.ErrRolledBack)
		wantNumber(t, err, 1213)
		s.want("c", 0, 0)
	})
}

// Without the guard, half of the change is committed.
func TestMariaDBNothingAfterDeadlockTwin(t *testing.T) {
	t.Parallel()
	drivers.MariaDBAndMySQL(t, func(t *testing.T, d drivers.Driver) {
		s := newSQLTest(t, d, unguarded)
		if refused, err := deadlock(t, s); refused != nil || err != nil {
			t.Errorf("the statement: %v, the attempt: %v", refused, err)
		}
		s.want("c", 0, 1) // half of the change, and no claim
	})
}

// If a handler ignores a failed CHECK constraint, MariaDB by itself would
// commit the rest of the change.
func TestMariaDBSwallowedFailure(t *testing.T) {
	t.Parallel()
	drivers.MariaDBAndMySQL(t, func(t *testing.T, d drivers.Driver) {
		for _, f := range []sqlFixture{{}, unguarded} {
			s := newSQLTest(t, d, f)
			checkFailed := uint16(4025)
			if drivers.IsMySQL(t, s.direct) {
				checkFailed = 3819
			}
			_, err := s.attempt(s.ctx, "m-1", func(ctx context.Context, tx *sql.Tx) error {
				wantNumber(t, s.exec(tx, "INSERT INTO storetest_counters VALUES ('x', 1000000)"), checkFailed)
				return nil
			})
			if f.unguarded {
				if err != nil {
					t.Errorf("without the guard: %v", err)
				}
				s.want("m-1", 1, 1)
				continue
			}
			s.wantError(err, yekbar.ErrRolledBack)
			s.want("m-1", 0, 0)
		}
	})
}

// The guard can't refuse a COMMIT inside a procedure. It finds out afterwards,
// and the message is dead.
func TestMariaDBProcedureThatCommits(t *testing.T) {
	t.Parallel()
	drivers.MariaDBAndMySQL(t, func(t *testing.T, d drivers.Driver) {
		calls := map[string]string{
			"call":      "CALL storetest_commit()",
			"goes on":   "CALL goes_on()",
			"fails":     "CALL fails()",
			"begins":    "CALL begins()",
			"immediate": "EXECUTE IMMEDIATE 'COMMIT'",
		}
		s := newSQLTest(t, d, sqlFixture{})
		if drivers.IsMySQL(t, s.direct) {
			delete(calls, "immediate") // MySQL has no such statement
		}
		s.outside("CREATE PROCEDURE goes_on() BEGIN COMMIT; UPDATE storetest_counters SET n = n + 1; END")
		s.outside("CREATE PROCEDURE fails() BEGIN COMMIT; SIGNAL SQLSTATE '45000'; END")
		s.outside("CREATE PROCEDURE begins() BEGIN COMMIT; START TRANSACTION; END")
		held := 0
		for name, call := range calls {
			for _, ignore := range []bool{true, false} {
				id := fmt.Sprintf("m-%d", held)
				consumer, err := yekbar.NewConsumer("test", s.Store, func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
					if err := s.Add(ctx, tx, m.ID, 1); err != nil {
						return err
					}
					if err := s.exec(tx, call); err != nil && !ignore {
						return err
					}
					if err := s.exec(tx, "UPDATE storetest_counters SET n = n + 10"); err == nil {
						t.Errorf("%s: a statement after it was executed", name)
					}
					return nil
				}, yekbar.Config{})
				if err != nil {
					t.Fatal(err)
				}
				_, err = consumer.Process(s.ctx, &yekbar.Message{ID: id})
				var b *yekbar.BoundaryError
				if !errors.As(err, &b) || !b.Escaped {
					t.Errorf("%s: error %v, want an escaped boundary", name, err)
				}
				var state string
				if err := s.direct.QueryRow("SELECT state FROM yekbar_processed_messages WHERE message_id = ?", id).Scan(&state); err != nil || state != "dead" {
					t.Errorf("%s: the claim is %q, %v; want it dead", name, state, err)
				}
				held++
				if n, err := s.Held(s.ctx); n != held || err != nil {
					t.Errorf("%s: %d held, %v", name, n, err)
				}
			}
		}
	})
}

// A procedure fails, and its transaction is gone. The claim that is there afterwards shows
// a COMMIT only if this transaction wrote it.
func TestMariaDBClaimAfterAFailedProcedure(t *testing.T) {
	t.Parallel()
	drivers.MariaDBAndMySQL(t, func(t *testing.T, d drivers.Driver) {
		for _, c := range []struct {
			name, end      string
			parked, copied bool
		}{
			{name: "a copy is applied meanwhile", end: "ROLLBACK", copied: true},
			{name: "the message stays parked", end: "ROLLBACK", parked: true},
			{name: "a parked message is committed", end: "COMMIT", parked: true},
		} {
			s := newSQLTest(t, d, sqlFixture{})
			s.outside("CREATE PROCEDURE fails() BEGIN " + c.end + "; SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213; END")
			if c.parked {
				s.outside("INSERT INTO yekbar_processed_messages (consumer_name, message_id, state) VALUES ('test', 'm-1', 'parked')")
			}
			_, err := s.Store.Attempt(s.ctx, []yekbar.Claim{{Consumer: "test", MessageID: "m-1", FromParked: c.parked}}, func(_ context.Context, tx *sql.Tx, _ []int) error {
				err := s.exec(tx, "CALL fails()")
				if c.copied && !s.settle("m-1") {
					t.Errorf("%s: the copy was taken for a duplicate", c.name)
				}
				return err
			})
			wantNumber(t, err, 1213)
			want := c.end == "COMMIT" || c.copied && drivers.IsMySQL(t, s.direct) // MySQL doesn't return a new claim's time
			if b, ok := errors.AsType[*yekbar.BoundaryError](err); (ok && b.Escaped) != want {
				t.Errorf("%s: error %v, want an escaped boundary: %v", c.name, err, want)
			}
		}
	})
}

// Procedures that don't commit can be called.
func TestMariaDBHarmlessProcedures(t *testing.T) {
	t.Parallel()
	drivers.MariaDBAndMySQL(t, func(t *testing.T, d drivers.Driver) {
		s := newSQLTest(t, d, sqlFixture{})
		s.outside("CREATE PROCEDURE adds() BEGIN UPDATE storetest_counters SET n = n + 1; SELECT n FROM storetest_counters; END")
		s.outside("CREATE PROCEDURE fails() BEGIN UPDATE storetest_counters SET n = n + 1; SIGNAL SQLSTATE '45000'; END")
		_, err := s.attempt(s.ctx, "m-1", func(ctx context.Context, tx *sql.Tx) error {
			if err := s.exec(tx, "CALL adds()"); err != nil {
				return err
			}
			var n int
			if err := tx.QueryRowContext(ctx, "CALL adds()").Scan(&n); err != nil {
				return err
			}
			if err := s.exec(tx, "CREATE TEMPORARY TABLE tmp (n INT)"); err != nil {
				return err
			}
			err := sqlstore.Savepoint(ctx, tx, func(ctx context.Context) error { return s.exec(tx, "CALL fails()") })
			wantNumber(t, err, 1644)
			return s.exec(tx, "DROP TEMPORARY TABLE tmp")
		})
		if err != nil {
			t.Error(err)
		}
		s.want("m-1", 1, 3)
	})
}

// The store works with a server whose errors are in German, and which rolls
// back the whole transaction after a lock timeout.
func TestMariaDBGermanAndRollbackOnTimeout(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	drivers.MariaDBAndMySQL(t, func(t *testing.T, d drivers.Driver) {
		server := d.Start(t, servers.Options{Language: "de", Settings: map[string]string{"innodb-rollback-on-timeout": "ON", "innodb-lock-wait-timeout": "1"}})
		s := newSQLTest(t, d.On(server.NewDatabase), sqlFixture{})
		if !s.settle("m-1") || s.settle("m-1") {
			t.Error("the message was not applied once")
		}
		_, err := s.attempt(s.ctx, "m-2", func(ctx context.Context, tx *sql.Tx) error { return s.exec(tx, "SELECT * FROM gibtsnicht") })
		s.wantError(err, yekbar.ErrEnvironment)
		if !strings.Contains(err.Error(), "existiert nicht") {
			t.Errorf("error %v is not in German", err)
		}

		other, err := s.direct.BeginTx(s.ctx, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.exec(other, "UPDATE storetest_counters SET n = 1 WHERE name = 'm-1'"); err != nil {
			t.Fatal(err)
		}
		_, err = s.attempt(s.ctx, "m-3", func(ctx context.Context, tx *sql.Tx) error {
			err := sqlstore.Savepoint(ctx, tx, func(ctx context.Context) error {
				return s.exec(tx, "UPDATE storetest_counters SET n = 2 WHERE name = 'm-1'")
			})
			wantNumber(t, err, 1205)
			if err := s.exec(tx, "UPDATE storetest_counters SET n = n"); err == nil {
				t.Error("a statement was executed after the whole transaction was rolled back")
			}
			return nil
		})
		s.wantError(err, yekbar.ErrTransient, yekbar.ErrRolledBack)
		if err := other.Rollback(); err != nil {
			t.Error(err)
		}
		s.want("m-3", 1, 0)
	})
}

// KILL CONNECTION while the handler runs is an outage, and nothing is committed.
func TestMariaDBKilledInHandler(t *testing.T) {
	t.Parallel()
	drivers.MariaDBAndMySQL(t, func(t *testing.T, d drivers.Driver) {
		s := newSQLTest(t, d, sqlFixture{})
		for _, ignore := range []bool{true, false} {
			_, err := s.attempt(s.ctx, "m-1", func(ctx context.Context, tx *sql.Tx) error {
				var id int
				if err := tx.QueryRowContext(ctx, "SELECT CONNECTION_ID()").Scan(&id); err != nil {
					return err
				}
				s.outside(fmt.Sprintf("KILL CONNECTION %d", id))
				for range 2 {
					if err := s.exec(tx, "UPDATE storetest_counters SET n = n + 1"); err == nil {
						t.Error("a statement on a killed connection was executed")
					} else if !ignore {
						return err
					}
				}
				return nil
			})
			s.wantError(err, yekbar.ErrUnavailable)
			s.want("m-1", 0, 0)
		}
		if !s.settle("m-1") {
			t.Error("not fresh")
		}
		s.want("m-1", 1, 1)
	})
}

// The lock timeout of the claim doesn't apply to the handler's statements.
func TestMariaDBLockTimeoutIsTheClaims(t *testing.T) {
	t.Parallel()
	drivers.MariaDBAndMySQL(t, func(t *testing.T, d drivers.Driver) {
		s := newSQLTest(t, d, sqlFixture{})
		var before, inside int
		if err := s.direct.QueryRow("SELECT @@innodb_lock_wait_timeout").Scan(&before); err != nil {
			t.Fatal(err)
		}
		_, err := s.attempt(s.ctx, "m-1", func(ctx context.Context, tx *sql.Tx) error {
			return tx.QueryRowContext(ctx, "SELECT @@innodb_lock_wait_timeout").Scan(&inside)
		})
		if err != nil || before != inside {
			t.Errorf("innodb_lock_wait_timeout is %d, in the handler %d; %v", before, inside, err)
		}
	})
}

// The server is killed with SIGKILL several times while messages are processed.
// Each message takes effect once.
func TestMariaDBServerKilled(t *testing.T) {
	t.Parallel()
	drivers.MariaDBThenMySQL(t, func(t *testing.T, d drivers.Driver) {
		server := d.Start(t, servers.Options{})
		s := newSQLTest(t, d.On(server.NewDatabase), sqlFixture{})
		const messages = 1500
		var all sync.WaitGroup
		for w := range 3 {
			all.Go(func() {
				for i := w; i < messages; i += 3 {
					s.settle(fmt.Sprintf("m-%d", i))
				}
			})
		}
		kills := 0
		stop := make(chan struct{})
		go func() { all.Wait(); close(stop) }()
		for running := true; running && kills < 4; kills++ {
			select {
			case <-time.After(150 * time.Millisecond): // any moment is good
				if err := server.Kill(); err != nil {
					t.Error(err)
				}
				if err := server.Restart(); err != nil {
					t.Error(err)
				}
			case <-stop:
				running = false
			}
		}
		<-stop
		t.Logf("%d kills", kills)
		var total int
		if err := s.direct.QueryRow("SELECT SUM(n) FROM storetest_counters WHERE n = 1").Scan(&total); err != nil || total != messages {
			t.Errorf("%d of %d messages had one effect, %v", total, messages, err)
		}
	})
}

// These servers let a session set its own clock, so it can differ from the program's.
func TestMariaDBClaimHasTheServersTime(t *testing.T) {
	t.Parallel()
	drivers.MariaDBAndMySQL(t, func(t *testing.T, d drivers.Driver) {
		store := sqlFixture{Driver: d}.instance(t, 1).Store
		setClock := func(ctx context.Context, tx *sql.Tx, _ []int) error {
			_, err := tx.ExecContext(ctx, "SET timestamp = 1000000000")
			return err
		}
		var got []yekbar.Claimed
		for _, id := range []string{"before", "after", "after"} { // the duplicate reads the stored time
			var err error
			if got, err = store.Attempt(t.Context(), sqlClaim(id), setClock); err != nil {
				t.Fatal(err)
			}
		}
		if want := time.Unix(1000000000, 0); !got[0].At.Equal(want) {
			t.Errorf("the claim has the time %v, want the server's, %v", got[0].At, want)
		}
	})
}
