package pgxstore_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The connection is cut, or fails silently, just before or after COMMIT.
func TestPgxStoreCommitCut(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		do     proxy.Action
		stored bool
	}{
		"before":        {proxy.CutBefore, false},
		"after":         {proxy.CutAfterReply, true},
		"silent before": {proxy.SilentBefore, false},
		"silent after":  {proxy.SilentAfterReply, true},
	} {
		for way, apply := range applyWays {
			silent := strings.HasPrefix(name, "silent")
			if silent && way == "queue" {
				continue // it takes 15 s, and does the same as "handler"
			}
			t.Run(name+", "+way, func(t *testing.T) {
				if silent && way != "handler" {
					servers.Long(t)
				}
				t.Parallel()
				url := servers.PostgreSQL(t)
				p := proxy.Start(t, url)
				s := openShop(t, url, p.URL(), func(c *pgxpool.Config) { c.MaxConns = 1 })
				fault := p.Arm(proxy.Fault{On: proxy.Commit, Do: c.do})
				ctx := t.Context()
				if silent {
					var cancel context.CancelFunc
					ctx, cancel = context.WithTimeout(ctx, 3*time.Second)
					defer cancel()
				}
				_, err := apply(ctx, s, "m-1")
				wantIs(t, err, yekbar.ErrCommitUnknown)
				if yekbar.CountsAsAttempt(err) {
					t.Error("an unknown COMMIT counts as an attempt")
				}
				if err := fault.Wait(t.Context()); err != nil {
					t.Fatal(err)
				}
				if silent && !c.stored && way == "handler" && s.number("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'ClientRead' AND backend_xid IS NOT NULL AND datname = current_database()") != 1 {
					t.Error("the old backend doesn't hold the claim, so this test proves nothing")
				}
				s.applyAgain(apply, "m-1", !c.stored)
			})
		}
	}
}

// slowCommit makes COMMIT take a minute after a change of stock.
const slowCommit = `CREATE FUNCTION slow_commit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(60); RETURN NULL; END';
	CREATE CONSTRAINT TRIGGER slow_commit AFTER UPDATE ON stock DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION slow_commit()`

// sleepingBackends counts the backends that sleep, such as in a slow COMMIT.
const sleepingBackends = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND datname = current_database()"

// The server is killed during COMMIT.
func TestPgxStoreServerKilledAtCommit(t *testing.T) {
	t.Parallel()
	for way, apply := range applyWays {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			server := servers.StartPostgreSQL(t, servers.Options{})
			s := openShop(t, server.NewDatabase(t), "", nil)
			s.exec(slowCommit)
			done := make(chan error, 1)
			go func() { _, err := apply(t.Context(), s, "m-1"); done <- err }()
			s.waitFor(sleepingBackends, 1)
			if err := server.Kill(); err != nil {
				t.Fatal(err)
			}
			wantIs(t, <-done, yekbar.ErrCommitUnknown)
			if err := server.Restart(); err != nil {
				t.Fatal(err)
			}
			s.observer.Reset()
			s.exec("DROP TRIGGER slow_commit ON stock")
			s.pool.Reset()
			s.applyAgain(apply, "m-1", true)
		})
	}
}

// A terminated backend is an outage if it happens in the handler. During
// COMMIT, the outcome is unknown.
func TestPgxStoreBackendTerminated(t *testing.T) {
	t.Parallel()
	const end = "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid() AND "
	s := newShop(t)
	for _, hide := range []bool{false, true} {
		_, err := s.store.Attempt(t.Context(), shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
			if s.number(end+"state = 'idle in transaction'") != 1 {
				return errors.New("no backend was terminated")
			}
			if err := takeOne(ctx, tx, nil); err == nil || !hide {
				return err
			}
			return nil
		})
		wantIs(t, err, yekbar.ErrUnavailable)
		if hide {
			wantIs(t, err, yekbar.ErrRolledBack)
		}
	}
	s.wantStored(0)
	s.exec(slowCommit)
	done := make(chan error, 1)
	go func() { _, err := s.store.Attempt(t.Context(), shopClaim("m-1"), takeOne); done <- err }()
	s.waitFor(sleepingBackends, 1)
	s.number(end + "wait_event = 'PgSleep'")
	wantIs(t, <-done, yekbar.ErrCommitUnknown)
	s.exec("DROP TRIGGER slow_commit ON stock")
	s.applyAgain(applyWays["handler"], "m-1", true)
}

// If somebody cancels the wait for a synchronous standby, PostgreSQL reports
// success with a warning. The outcome counts as unknown, and the next delivery
// finds the claim.
func TestPgxStoreSynchronousWaitCancelled(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	server := servers.StartPostgreSQL(t, servers.Options{
		Settings: map[string]string{"synchronous_standby_names": "nobody", "synchronous_commit": "local"},
	})
	for _, mode := range pgxModes {
		// Only the store's pool waits for the standby, which doesn't exist.
		open := func(t *testing.T) *shop {
			return openShop(t, server.NewDatabase(t), "", func(c *pgxpool.Config) {
				c.ConnConfig.DefaultQueryExecMode = mode
				c.ConnConfig.RuntimeParams["synchronous_commit"] = "on"
			})
		}
		cancelled := func(s *shop, do func() error) {
			done := make(chan error, 1)
			go func() { done <- do() }()
			s.waitFor("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND datname = current_database()", 1)
			s.number("SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND datname = current_database()")
			wantIs(s, <-done, yekbar.ErrCommitUnknown)
		}
		for way, apply := range applyWays {
			t.Run(mode.String()+", "+way, func(t *testing.T) {
				s := open(t)
				cancelled(s, func() error { _, err := apply(t.Context(), s, "m-1"); return err })
				s.applyAgain(apply, "m-1", false)
			})
		}
		// A failover could lose the record of a call. So the call must not be made.
		t.Run(mode.String()+", the call of an effect", func(t *testing.T) {
			s := open(t)
			planAlone(t, pgxstore.New(s.observer, pgxstore.Config{}), "e-1", false)
			cancelled(s, func() error {
				_, _, err := whole.Backend(s.store).BeginCall(t.Context(), "charge", "e-1", storage.AnyVersion, 0)
				return err
			})
		})
	}
}

// If COMMIT fails because of a deferred constraint, nothing is stored, and the
// error blames the message.
func TestPgxStoreCommitRefused(t *testing.T) {
	eachMode(t, func(t *testing.T, s *shop) {
		s.exec("CREATE TABLE slots (n int UNIQUE DEFERRABLE INITIALLY DEFERRED); INSERT INTO slots VALUES (1)")
		for name, apply := range map[string]func() error{
			"handler": func() error {
				_, err := s.store.Attempt(t.Context(), shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
					_, err := tx.Exec(ctx, "INSERT INTO slots VALUES (1)")
					return err
				})
				return err
			},
			"statements": func() error {
				_, err := whole.SQLOf(s.store).AttemptStatements(t.Context(), shopClaim("m-1"), [][]yekbar.Statement{{{SQL: "INSERT INTO slots VALUES (1)"}}})
				return err
			},
		} {
			err := apply()
			pgErr := (*pgconn.PgError)(nil)
			if !errors.As(err, &pgErr) || pgErr.Code != "23505" || !yekbar.CountsAsAttempt(err) || errors.Is(err, yekbar.ErrTransient) {
				t.Errorf("%s: a deferred constraint: %v", name, err)
			}
			s.wantStored(0)
		}
	})
}

// If two serializable transactions read what the other one writes, one can't
// commit.
func TestPgxStoreSerializationFailureAtCommit(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	store := pgxstore.New(s.pool, pgxstore.Config{Isolation: pgx.Serializable})
	s.exec("INSERT INTO stock VALUES ('salt', 1)")
	skew := func(from, to string) func(context.Context, pgx.Tx, []int) error {
		return func(ctx context.Context, tx pgx.Tx, _ []int) error {
			_, err := tx.Exec(ctx, "UPDATE stock SET units = (SELECT units FROM stock WHERE sku = $1) WHERE sku = $2", from, to)
			return err
		}
	}
	inner := error(nil)
	_, err := store.Attempt(t.Context(), shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
		if err := skew("tea", "salt")(ctx, tx, nil); err != nil {
			return err
		}
		_, inner = store.Attempt(ctx, shopClaim("m-2"), skew("salt", "tea"))
		return nil
	})
	if inner != nil {
		t.Fatal(inner)
	}
	wantIs(t, err, yekbar.ErrTransient)
	if errors.Is(err, yekbar.ErrRolledBack) {
		t.Errorf("a failure of COMMIT is reported as a hidden error of the handler: %v", err)
	}
	if n := s.number("SELECT count(*) FROM yekbar.processed_messages"); n != 1 {
		t.Errorf("%d claims, want 1", n)
	}
}
