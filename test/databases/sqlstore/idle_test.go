package sqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

var idleSetups = []string{"pgxstore", "pgxstore PgBouncer", "pgx", "pgx unguarded", "pq PgBouncer", "mysql", "mysql unguarded", "MySQL"}

func idleDriver(t *testing.T, setup string) drivers.Driver {
	d := drivers.Named(t, strings.TrimSuffix(strings.Fields(setup)[0], "store"))
	if strings.Contains(setup, "PgBouncer") {
		return d.On(servers.PgBouncer)
	}
	return d
}

// An idleClient is either of the two stores, with a pool of one connection.
type idleClient struct {
	storage.Backend
	whole.SQL
	// runAfter is like run, but the handler first idles for a time.
	runAfter func(ctx context.Context, idle time.Duration, text string, claims ...yekbar.Claim) error
}

// run executes a text in an attempt, or in InTx if there are no claims.
func (c idleClient) run(ctx context.Context, text string, claims ...yekbar.Claim) error {
	return c.runAfter(ctx, 0, text, claims...)
}

func openIdleClient(t *testing.T, setup, url string) idleClient {
	if strings.HasPrefix(setup, "pgxstore") {
		pool, err := pgxstore.Open(t.Context(), url+"&pool_max_conns=1&default_query_exec_mode=cache_describe")
		noError(t, err)
		t.Cleanup(pool.Close)
		return idleClientOf(pgxstore.New(pool, pgxstore.Config{}), pgx.Tx.Exec)
	}
	d := idleDriver(t, setup).On(func(testing.TB) string { return url })
	db := d.Open(t, d.DSN(t), !strings.Contains(setup, "unguarded"))
	db.SetMaxOpenConns(1)
	return idleClientOf(sqlstore.New(db, d.Dialect, sqlstore.Config{AllowUnguarded: "a test"}), (*sql.Tx).ExecContext)
}

func idleClientOf[Tx, R any](s yekbar.Store[Tx], exec func(Tx, context.Context, string, ...any) (R, error)) idleClient {
	return idleClient{whole.Backend(s), whole.SQLOf(s), func(ctx context.Context, idle time.Duration, text string, claims ...yekbar.Claim) error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		handle := func(ctx context.Context, tx Tx) error {
			wait.For(ctx, idle)
			_, err := exec(tx, ctx, text)
			return err
		}
		if claims == nil {
			return s.InTx(ctx, handle)
		}
		_, err := s.Attempt(ctx, claims, func(ctx context.Context, tx Tx, _ []int) error { return handle(ctx, tx) })
		return err
	}}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (c idleClient) watermark(ctx context.Context) error {
	_, err := c.Watermark(ctx, "test", time.Hour)
	return err
}

func (c idleClient) park(ctx context.Context, id string) error {
	_, err := c.Hold(ctx, &yekbar.HeldMessage{Consumer: "test", MessageID: id, State: yekbar.StateParked, Reason: "retry"}, storage.AnyVersion)
	return err
}

// publish sends more messages than fit into one statement.
func (c idleClient) publish(t *testing.T) error {
	db, dialect, _ := c.Database()
	b, err := sqlbroker.New(db, dialect, sqlbroker.Config{})
	noError(t, err)
	p, err := sqlbroker.NewPublisher(b, sqlbroker.PublisherConfig{})
	noError(t, err)
	ms := make([]*yekbar.Message, 1001)
	for i := range ms {
		ms[i] = &yekbar.Message{ID: fmt.Sprint(i), Topic: "orders"}
	}
	return errors.Join(p.Publish(t.Context(), ms), p.Close(t.Context()))
}

// Triggers and handlers write down the limit that their transaction has.
func TestEveryTransactionHasAnIdleLimit(t *testing.T) {
	t.Parallel()
	for _, setup := range idleSetups {
		t.Run(setup, func(t *testing.T) {
			t.Parallel()
			c := openIdleClient(t, setup, idleDriver(t, setup).URL(t))
			noError(t, c.Migrate(t.Context()))
			checkIdleLimits(t, c, !strings.Contains(setup, "PgBouncer"))
		})
	}
}

func checkIdleLimits(t *testing.T, c idleClient, hasSession bool) {
	ctx := t.Context()
	db, dialect, names := c.Database()
	exec := func(text string) {
		_, err := db.ExecContext(ctx, sqltext.Statement(dialect, names, text))
		noError(t, err)
	}
	number := func(text string) (n int) {
		noError(t, db.QueryRowContext(ctx, "SELECT "+text).Scan(&n))
		return n
	}
	exec("CREATE TABLE seen (seconds INT)")
	note, set, session, unset := "INSERT INTO seen SELECT @@wait_timeout", "SET wait_timeout = %d", "@@wait_timeout + @@innodb_lock_wait_timeout - 50", 28800
	trigger := note
	if dialect == schema.PostgreSQL {
		const limit = "extract(epoch FROM current_setting('idle_in_transaction_session_timeout')::interval)::int"
		note, set, session, unset = "INSERT INTO seen SELECT "+limit, "SET idle_in_transaction_session_timeout = '%ds'", limit+" + current_setting('tcp_user_timeout')::int", 0
		exec("CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN " + note + "; RETURN NEW; END $$")
		trigger = "EXECUTE FUNCTION note()"
	}
	for i, event := range []string{"UPDATE ON {consumers}", "UPDATE ON {schema_version}", "INSERT ON {held_messages}", "INSERT ON {queue_messages}"} {
		exec(fmt.Sprintf("CREATE TRIGGER note%d BEFORE %s FOR EACH ROW %s", i, event, trigger))
	}
	for _, own := range []int{unset, 9, 3600} {
		if own != unset {
			if !hasSession {
				return
			}
			exec(fmt.Sprintf(set, own))
		}
		want := func(what string, least, most int, err error) {
			t.Helper()
			got, after := number("COALESCE(MAX(seconds), 0) FROM seen"), number(session)
			if err != nil || got < least || got > most || after != own {
				t.Errorf("%s in a session with %d s: a limit of %d s, and afterwards %d s; want %d s; error %v", what, own, got, after, most, err)
			}
			exec("DELETE FROM seen")
		}
		claim := func(id string) yekbar.Claim { return sqlClaim(fmt.Sprint(id, own))[0] }
		parked := claim("parked")
		parked.FromParked = true
		want("the watermark", 20, 20, c.watermark(ctx))
		want("Hold", 20, 20, c.park(ctx, parked.MessageID))
		want("a message", 15, 25, c.run(ctx, note, claim("a")))
		want("a batch", 15, 25, c.run(ctx, note, claim("b"), claim("c")))
		want("duplicates", 0, 0, c.run(ctx, note, claim("b"), claim("c")))
		want("a parked message", 15, 25, c.run(ctx, note, parked))
		want("InTx", 15, 25, c.run(ctx, note))
		if own == unset {
			want("the queue table", 20, 20, c.publish(t))
			want("a migration", 20, 20, errors.Join(c.MigrateTo(ctx, schema.Version-1), c.Migrate(ctx)))
		}
	}
}

// A wait for a lock ends soon after the transaction's deadline, and never before it.
func TestOnlyADeadlineLimitsStatements(t *testing.T) {
	t.Parallel()
	allAtOnce(t, []string{"pgxstore", "pgx", "pgx unguarded", "mysql", "mysql unguarded", "MySQL"}, func(t *testing.T, setup string) {
		ctx := t.Context()
		c := openIdleClient(t, setup, idleDriver(t, setup).URL(t))
		noError(t, c.Migrate(ctx))
		db, dialect, names := c.Database()
		exec := func(text string) { must.Get(db.ExecContext(ctx, sqltext.Statement(dialect, names, text))) }

		limit, set := "@@innodb_lock_wait_timeout", "SET innodb_lock_wait_timeout = %d"
		if dialect == schema.PostgreSQL {
			limit, set = "extract(epoch FROM current_setting('statement_timeout')::interval)::int", "SET statement_timeout = '%ds'"
		}
		note := "INSERT INTO seen SELECT " + limit
		exec("CREATE TABLE seen (seconds INT)")
		trigger := note
		if dialect == schema.PostgreSQL {
			exec("CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN " + note + "; RETURN NEW; END $$")
			trigger = "EXECUTE FUNCTION note()"
		}
		exec("CREATE TRIGGER note BEFORE INSERT ON {held_messages} FOR EACH ROW " + trigger)

		for _, own := range []int{9, 3600} {
			exec(fmt.Sprintf(set, own))
			want := func(what string, least, most int, err error) {
				t.Helper()
				var got, after int
				noError(t, err)
				noError(t, db.QueryRowContext(ctx, "SELECT MAX(seconds), "+limit+" FROM seen").Scan(&got, &after))
				if got < min(least, own) || got > min(most, own) || after != own {
					t.Errorf("%s in a session with %d s: a limit of %d s, and afterwards %d s", what, own, got, after)
				}
				exec("DELETE FROM seen")
			}
			id := func(name string) string { return fmt.Sprint(name, own) }

			want("a message", 3, 15, c.run(ctx, note, sqlClaim(id("a"))...))
			want("a batch", 3, 15, c.run(ctx, note, sqlClaim(id("b"))[0], sqlClaim(id("c"))[0]))
			want("InTx", 3, 15, c.run(ctx, note))
			want("Hold without a deadline", own, own, c.park(ctx, id("d")))

			deadline := time.Now().Add(10 * time.Minute)
			limited, cancel := context.WithDeadline(ctx, deadline)
			err := c.park(limited, id("e"))
			cancel()
			want("Hold with a deadline", int(time.Until(deadline).Seconds())+1, 602, err)
		}
	})
}

// One client falls silent while it holds a lock. Another one then does the same work.
func TestLocksDoNotOutliveASilentClient(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	var others sync.WaitGroup // all wait at the same time
	defer others.Wait()
	for _, setup := range idleSetups {
		for name, work := range map[string]func(idleClient, context.Context) error{
			"watermark": idleClient.watermark,
			"handler":   func(c idleClient, ctx context.Context) error { return c.run(ctx, "SELECT 1", sqlClaim("a")...) },
			"migration": func(c idleClient, ctx context.Context) error {
				return c.MigrateTo(ctx, schema.Version)
			},
		} {
			url := idleDriver(t, setup).URL(t)
			p, other := proxy.Start(t, url), openIdleClient(t, setup, url)
			noError(t, other.Migrate(t.Context()))
			silent := openIdleClient(t, setup, p.URL())
			t.Cleanup(p.CutAll)
			fault := p.Arm(proxy.Fault{Do: proxy.SilentBefore, On: func(m proxy.Message) bool {
				return proxy.Commit(m) || strings.Contains(m.Text, "RELEASE_LOCK")
			}})
			go work(silent, t.Context()) //nolint:errcheck // it fails, at the latest when the proxy cuts its connection
			noError(t, fault.Wait(t.Context()))
			p.Silence() // so it can't end its transaction over another connection
			others.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				began, err := time.Now(), work(other, ctx)
				for err != nil && wait.For(ctx, 100*time.Millisecond) {
					err = work(other, ctx)
				}
				if err != nil {
					t.Errorf("%s, %s: still locked: %v", setup, name, err)
				}
				t.Logf("%s, %s: waited %v", setup, name, time.Since(began).Round(time.Second))
			})
		}
	}
}

// A process that wakes up must not blame a message for its lost transaction.
func TestAnOwnTransactionThatIdledIsAnOutage(t *testing.T) {
	t.Parallel()
	for _, setup := range []string{"pgxstore", "pgx"} {
		url := servers.PostgreSQL(t)
		direct := openIdleClient(t, setup, url)
		noError(t, direct.Migrate(t.Context()))

		// Triggers shorten the limit, so that the test needn't wait for it.
		db, dialect, names := direct.Database()
		for _, text := range []string{
			"CREATE FUNCTION hurry() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN SET LOCAL idle_in_transaction_session_timeout = 50; RETURN NULL; END $$",
			"CREATE TRIGGER hurry AFTER INSERT OR UPDATE ON {consumers} EXECUTE FUNCTION hurry()",
			"CREATE TRIGGER hurry AFTER INSERT ON {processed_messages} EXECUTE FUNCTION hurry()",
		} {
			must.Get(db.ExecContext(t.Context(), sqltext.Statement(dialect, names, text)))
		}

		p := proxy.Start(t, url)
		c := openIdleClient(t, setup, p.URL())
		p.SetLatency(200 * time.Millisecond)
		for _, err := range []error{c.watermark(t.Context()), c.park(t.Context(), "a")} {
			if !errors.Is(err, yekbar.ErrUnavailable) {
				t.Errorf("%s: error %v, want an outage", setup, err)
			}
		}
	}
}

// The level travels in one statement with settings of the session, and must not become one.
func TestMySQLSetsTheIsolationOfOneTransaction(t *testing.T) {
	t.Parallel()
	s := newSQLTest(t, drivers.Named(t, "MySQL"), sqlFixture{})
	s.outside("CREATE TABLE news (n INT)")
	var rows int
	var session string
	_, err := s.attempt(s.ctx, "a", func(ctx context.Context, tx *sql.Tx) error {
		const look = "SELECT COUNT(*), @@SESSION.transaction_isolation FROM news"
		err := tx.QueryRowContext(ctx, look).Scan(&rows, &session)
		s.outside("INSERT INTO news VALUES (1)")
		return errors.Join(err, tx.QueryRowContext(ctx, look).Scan(&rows, &session))
	})
	if err != nil || rows != 1 || session != "REPEATABLE-READ" {
		t.Errorf("the handler saw %d new rows, in a session with %s: %v", rows, session, err)
	}
}

// A server that can't send its answer to a frozen client is not idle.
func TestLocksDoNotOutliveAnUnreadAnswer(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has tcp_user_timeout")
	}
	d := drivers.Named(t, "pgx")
	db := d.Open(t, d.DSN(t), false)
	frozen, err := db.BeginTx(t.Context(), nil)
	noError(t, err)
	_, err = frozen.Exec(sqltext.LimitOwnTransaction() + ", pg_advisory_xact_lock(1)")
	noError(t, err)
	rows, err := frozen.Query("SELECT repeat('x', 1000000) FROM generate_series(1, 100)")
	noError(t, err)
	defer rows.Close()
	noError(t, rows.Err())
	_, err = db.Exec("SET lock_timeout = '1min'; SELECT pg_advisory_xact_lock(1)")
	noError(t, err)
}
