package sqlstore_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A closable connector remembers its last connection, so that a test can close
// it while it is in use.
type closable struct {
	driver driver.Driver
	dsn    string
	last   driver.Conn
}

func (c *closable) Driver() driver.Driver { return c.driver }

func (c *closable) Connect(ctx context.Context) (conn driver.Conn, err error) {
	if d, ok := c.driver.(driver.DriverContext); ok {
		var connector driver.Connector
		if connector, err = d.OpenConnector(c.dsn); err == nil {
			conn, err = connector.Connect(ctx)
		}
	} else {
		conn, err = c.driver.Open(c.dsn)
	}
	c.last = conn
	return conn, err
}

// The connection is closed while a handler runs, so its next statement fails.
// That is an outage and counts as no attempt, whatever error the driver
// returns, and even if the handler returns an error of its own.
func TestSQLStoreConnectionDiesInHandler(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		if d.Dialect == sqlstore.SQLite {
			t.Skip("SQLite is in this process: there is no connection to lose, and its drivers don't outlive a Close")
		}
		dsn := d.DSN(t)
		connector := &closable{driver: d.Open(t, dsn, false).Driver(), dsn: dsn}
		db := sql.OpenDB(sqlstore.Guard(connector))
		t.Cleanup(func() {
			if err := db.Close(); err != nil {
				t.Logf("close: %v", err)
			}
		})
		db.SetMaxOpenConns(1)
		s := sqlstore.New(db, d.Dialect, sqlstore.Config{})
		if err := s.Migrate(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, hide := range []bool{false, true} {
			var driverErr error
			_, err := s.Attempt(t.Context(), sqlClaim("m-1"), func(ctx context.Context, tx *sql.Tx, _ []int) error {
				if err := connector.last.Close(); err != nil {
					t.Error(err)
				}
				_, driverErr = tx.ExecContext(ctx, "SELECT 1")
				if hide {
					return errors.New("the order could not be stored")
				}
				return driverErr
			})
			t.Logf("the driver's error is %T %v", driverErr, driverErr)
			if !errors.Is(err, yekbar.ErrUnavailable) || yekbar.CountsAsAttempt(err) {
				t.Errorf("hidden: %v; the attempt's error is %v", hide, err)
			}
		}
		got, err := s.Attempt(t.Context(), sqlClaim("m-1"), func(context.Context, *sql.Tx, []int) error { return nil })
		if err != nil || !got[0].Fresh {
			t.Errorf("afterwards: %v, %v", got, err)
		}
	})
}

// The store closes a connection whose server or session takes no writes, and
// applies the message over the next one. If only the handler made its
// transaction read-only, the connection stays.
func TestSQLStoreLeavesAReadOnlyServer(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ driver, session, transaction, connection string }{
		{"pgx", "SET default_transaction_read_only = on", "SET TRANSACTION READ ONLY", "SELECT pg_backend_pid()"},
		{"mysql", "SET SESSION TRANSACTION READ ONLY", "", "SELECT CONNECTION_ID()"},
		{"MySQL", "SET SESSION TRANSACTION READ ONLY", "", "SELECT CONNECTION_ID()"},
	} {
		for _, guarded := range []bool{true, false} {
			if !guarded && c.driver != "pgx" {
				continue
			}
			t.Run(c.driver, func(t *testing.T) {
				t.Parallel()
				d := drivers.Named(t, c.driver)
				db := d.Open(t, d.DSN(t), guarded)
				db.SetMaxOpenConns(1)
				store := sqlstore.New(db, d.Dialect, sqlstore.Config{AllowUnguarded: "the test compares both kinds of pool"})
				if err := store.Migrate(t.Context()); err != nil {
					t.Fatal(err)
				}
				if _, err := db.ExecContext(t.Context(), "CREATE TABLE stock (n INT)"); err != nil {
					t.Fatal(err)
				}
				before := ""
				consumer, err := yekbar.NewConsumer("shop", store, func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
					if err := tx.QueryRowContext(ctx, c.connection).Scan(&before); err != nil {
						return err
					}
					if m.ID == "own" {
						if _, err := tx.ExecContext(ctx, c.transaction); err != nil {
							return err
						}
					}
					_, err := tx.ExecContext(ctx, "INSERT INTO stock VALUES (1)")
					return err
				}, yekbar.Config{})
				if err != nil {
					t.Fatal(err)
				}
				if _, err := consumer.Process(t.Context(), &yekbar.Message{ID: "1"}); err != nil {
					t.Fatal(err)
				}
				if _, err := db.ExecContext(t.Context(), c.session); err != nil {
					t.Fatal(err)
				}
				if r, err := consumer.Process(t.Context(), &yekbar.Message{ID: "2"}); err != nil || r.Outcome != yekbar.Applied {
					t.Errorf("over a pool whose connection is read-only: %v, %v", r.Outcome, err)
				}
				if c.transaction == "" {
					return
				}
				_, err = consumer.Process(t.Context(), &yekbar.Message{ID: "own"})
				if !errors.Is(err, yekbar.ErrEnvironment) || errors.Is(err, yekbar.ErrUnavailable) {
					t.Errorf("a handler that made its own transaction read-only: %v", err)
				}
				after := ""
				if err := db.QueryRowContext(t.Context(), c.connection).Scan(&after); err != nil || after != before {
					t.Errorf("the connection is %s and was %s, %v; want the same", after, before, err)
				}
			})
		}
	}
}

// After a planned switchover the old server goes on running and refuses writes.
// The store closes its connections to it, and counts no attempt.
func TestSQLStoreLeavesADemotedMariaDB(t *testing.T) {
	t.Parallel()
	drivers.MariaDBThenMySQL(t, func(t *testing.T, d drivers.Driver) {
		server := d.Start(t, servers.Options{Steady: true})
		url := server.NewDatabase(t)
		admin, err := sql.Open("mysql", drivers.MariaDSN(t, url))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = admin.Close() })
		config, err := servers.MariaDBConfig(url)
		if err != nil {
			t.Fatal(err)
		}
		execute := func(text string) {
			t.Helper()
			if _, err := admin.ExecContext(t.Context(), text); err != nil {
				t.Fatalf("%s: %v", text, err)
			}
		}
		// read_only doesn't bind an administrator, so the store needs another user.
		execute("CREATE USER shop@'%' IDENTIFIED BY 'tea'")
		execute("GRANT ALL ON `" + config.DBName + "`.* TO shop@'%'")
		config.User, config.Passwd = "shop", "tea"
		db := d.Open(t, config.FormatDSN(), true)
		db.SetMaxOpenConns(1)
		store := sqlstore.New(db, d.Dialect, sqlstore.Config{})
		if err := store.Migrate(t.Context()); err != nil {
			t.Fatal(err)
		}
		execute("CREATE TABLE stock (n INT)")
		connection := 0
		consumer, err := yekbar.NewConsumer("shop", store, func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO stock VALUES (1)")
			return errors.Join(err, tx.QueryRowContext(ctx, "SELECT CONNECTION_ID()").Scan(&connection))
		}, yekbar.Config{Retry: yekbar.Backoff{Tries: 1}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := consumer.Process(t.Context(), &yekbar.Message{ID: "1"}); err != nil {
			t.Fatal(err)
		}
		before := connection
		execute("SET GLOBAL read_only = 1")
		if _, err := consumer.Process(t.Context(), &yekbar.Message{ID: "2"}); !errors.Is(err, yekbar.ErrUnavailable) || yekbar.CountsAsAttempt(err) {
			t.Errorf("over a demoted server: %v", err)
		}
		execute("SET GLOBAL read_only = 0")
		if _, err := consumer.Process(t.Context(), &yekbar.Message{ID: "2"}); err != nil || connection == before {
			t.Errorf("after read_only is off: %v, over connection %d, and before over %d; want another one", err, connection, before)
		}
	})
}
