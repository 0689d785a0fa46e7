package sqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// onServers runs a test over each driver that talks to a server.
func onServers(t *testing.T, run func(t *testing.T, d drivers.Driver)) {
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		if d.Dialect == sqlstore.SQLite {
			t.Skip("SQLite has no connection over a network")
		}
		run(t, d)
	})
}

// behindProxy returns a store whose connections go through a proxy.
func behindProxy(t *testing.T, d drivers.Driver, f sqlFixture) (*sqlTest, *proxy.Proxy) {
	t.Helper()
	p := proxy.Start(t, d.URL(t))
	return newSQLTest(t, d.On(func(testing.TB) string { return p.URL() }), f), p
}

// Over a plain *sql.DB a handler commits by itself and begins another
// transaction. Then the connection is lost. The next attempt finds the claim,
// but only half of the change may be committed, so the message must not pass
// for a duplicate.
func TestSQLStoreEscapedAndLost(t *testing.T) {
	t.Parallel()
	proof := proxy.Contains("SELECT 1/(")
	for name, c := range map[string]struct {
		fault  proxy.Match // where the connection is cut
		leaves bool        // the handler leaves its transaction
	}{
		"left, cut before COMMIT":    {proof, true},
		"left, cut in the handler":   {proxy.Contains("SELECT 'cut'"), true},
		"stayed, cut before COMMIT":  {proof, false},
		"stayed, cut in the handler": {proxy.Contains("SELECT 'cut'"), false},
	} {
		for _, driver := range []string{"pgx", "pq"} {
			t.Run(name+", "+driver, func(t *testing.T) {
				t.Parallel()
				s, p := behindProxy(t, drivers.Named(t, driver), unguarded)
				fault := p.Arm(proxy.Fault{On: c.fault, Do: proxy.CutBefore})
				_, err := s.attempt(s.ctx, "m-1", func(ctx context.Context, tx *sql.Tx) error {
					if c.leaves {
						for _, text := range []string{"COMMIT", "BEGIN"} {
							if _, err := tx.ExecContext(ctx, text); err != nil {
								return err
							}
						}
					}
					_, err := tx.ExecContext(ctx, "SELECT 'cut'")
					return err
				})
				if !errors.Is(err, yekbar.ErrUnavailable) || yekbar.CountsAsAttempt(err) {
					t.Errorf("the first attempt: %v", err)
				}
				if err := fault.Wait(s.ctx); err != nil {
					t.Fatal(err)
				}
				fresh, err := s.attempt(s.ctx, "m-1", nil)
				boundary := (*yekbar.BoundaryError)(nil)
				if escaped := errors.As(err, &boundary) && boundary.Escaped; escaped != c.leaves || fresh == c.leaves {
					t.Errorf("the next attempt: new %v, %v", fresh, err)
				}
				if !c.leaves {
					return
				}
				store := s.Store.(*sqlstore.Store)
				boundary = nil
				if _, err := whole.SQLOf(store).AttemptStatements(s.ctx, sqlClaim("m-1"), [][]yekbar.Statement{nil}); !errors.As(err, &boundary) || !boundary.Escaped {
					t.Errorf("the next attempt with statements: %v", err)
				}
				if held, err := whole.Backend(store).Hold(s.ctx, &yekbar.HeldMessage{Consumer: "test", MessageID: "m-1", State: yekbar.StateDead, Reason: yekbar.ReasonBoundary}, storage.AnyVersion); err != nil || !held {
					t.Errorf("Hold: %v, %v", held, err)
				}
				if got, err := store.Claim(s.ctx, "test", "m-1"); err != nil || got.State != yekbar.StateDead {
					t.Errorf("the claim: %+v, %v", got, err)
				}
			})
		}
	}
}

// If the connection breaks at COMMIT, the outcome is unknown. The claim shows
// it to the next attempt.
func TestSQLStoreCutAtCommit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		do      proxy.Action
		applied bool // the COMMIT was done
	}{
		{"before it arrives", proxy.CutBefore, false},
		{"after it was done", proxy.CutAfterReply, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			onServers(t, func(t *testing.T, d drivers.Driver) {
				s, p := behindProxy(t, d, sqlFixture{})
				fault := p.Arm(proxy.Fault{On: proxy.Commit, Do: c.do})
				fresh, err := s.attempt(s.ctx, "m-1", nil)
				s.wantError(err, yekbar.ErrCommitUnknown)
				if fresh || yekbar.CountsAsAttempt(err) {
					t.Errorf("fresh %v, counts %v", fresh, yekbar.CountsAsAttempt(err))
				}
				if err := fault.Wait(s.ctx); err != nil {
					t.Fatal(err)
				}
				if fresh := s.settle("m-1"); fresh == c.applied {
					t.Errorf("the next attempt is fresh: %v", fresh)
				}
				s.want("m-1", 1, 1)
			})
		})
	}
}

// If the network falls silent at COMMIT, the server doesn't notice, and its
// process goes on holding the claim. The store ends that process before its
// next transaction.
func TestSQLStoreSilentAtCommit(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, d drivers.Driver) {
		s, p := behindProxy(t, d, sqlFixture{})
		fault := p.Arm(proxy.Fault{On: proxy.Commit, Do: proxy.SilentBefore})
		begun := time.Now()
		_, err := s.attempt(s.ctx, "m-1", nil)
		s.wantError(err, yekbar.ErrCommitUnknown)
		if took := time.Since(begun); took > 40*time.Second {
			t.Errorf("COMMIT was waited for %v", took)
		}
		if err := fault.Wait(s.ctx); err != nil {
			t.Fatal(err)
		}
		// Another store doesn't know of that process and waits for the claim in
		// vain. Without endOrphans this store would wait too, for hours.
		other := sqlstore.New(d.Open(t, s.dsn, true), d.Dialect, sqlstore.Config{})
		_, err = other.Attempt(s.ctx, sqlClaim("m-1"), func(context.Context, *sql.Tx, []int) error { return nil })
		s.wantError(err, yekbar.ErrInFlight)
		if !s.settle("m-1") {
			t.Error("the message was taken for a duplicate")
		}
		s.want("m-1", 1, 1)
	})
}

// If the network falls silent while the handler works, the server doesn't notice
// either. The store ends that process too.
func TestSQLStoreSilentInHandler(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, d drivers.Driver) {
		s, p := behindProxy(t, d, sqlFixture{})
		fault := p.Arm(proxy.Fault{On: proxy.Contains("SELECT 'silent'"), Do: proxy.SilentBefore})
		ctx, cancel := context.WithTimeout(s.ctx, 2*time.Second)
		defer cancel()
		_, err := s.attempt(ctx, "m-1", func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "SELECT 'silent'")
			return err
		})
		s.wantError(err, context.DeadlineExceeded)
		if err := fault.Wait(s.ctx); err != nil {
			t.Fatal(err)
		}
		other := sqlstore.New(d.Open(t, s.dsn, true), d.Dialect, sqlstore.Config{})
		_, err = other.Attempt(s.ctx, sqlClaim("m-1"), func(context.Context, *sql.Tx, []int) error { return nil })
		s.wantError(err, yekbar.ErrInFlight)
		if !s.settle("m-1") {
			t.Error("the message was taken for a duplicate")
		}
		s.want("m-1", 1, 1)
	})
}

// If a context ends at a random moment, either nothing is committed or
// everything.
func TestSQLStoreCancelledAtRandom(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, d drivers.Driver) {
		s := newSQLTest(t, d, sqlFixture{}).withoutDeadline()
		seed := rand.Uint64()
		t.Logf("seed %d", seed)
		random := rand.New(rand.NewPCG(seed, 0))
		// span follows the time that an attempt takes here, so that about half
		// of the contexts end too late.
		span := time.Millisecond
		committed, cancelled := 0, 0
		for i := range 1000 {
			id := fmt.Sprintf("m-%d", i)
			ctx, cancel := context.WithTimeout(s.ctx, time.Duration(random.Int64N(int64(span))))
			fresh, err := s.attempt(ctx, id, func(ctx context.Context, tx *sql.Tx) error { return s.Add(ctx, tx, id, 1) })
			cancel()
			switch {
			case fresh:
				committed++
				span = span * 49 / 50
			case errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, yekbar.ErrCommitUnknown):
				cancelled++
				span = span * 51 / 50
			default:
				t.Fatalf("attempt %d: fresh %v, %v", i, fresh, err)
			}
		}
		t.Logf("%d committed, %d cancelled", committed, cancelled)
		if committed < 100 || cancelled < 100 {
			t.Error("too few of one kind: span doesn't follow the time of an attempt")
		}
		var halves int
		if err := s.direct.QueryRow("SELECT COUNT(*) FROM storetest_counters WHERE name LIKE 'm-%' AND n <> 2").Scan(&halves); err != nil || halves > 0 {
			t.Errorf("%d changes are halves, %v", halves, err)
		}
		s.want("nobody", committed, 0)
	})
}

// When a driver returns ErrBadConn, database/sql tries again by itself. It must
// never send a claim outside its transaction that way. Here all idle
// connections are dead.
func TestSQLStoreDeadIdleConnections(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, d drivers.Driver) {
		s := newSQLTest(t, d, sqlFixture{})
		total := 0
		for round := range 10 {
			var all sync.WaitGroup
			for i := range 4 {
				all.Go(func() { s.settle(fmt.Sprintf("m-%d-%d", round, i)) })
			}
			all.Wait()
			total += 4
			s.killOthers(d)
			for range 4 { // each dead connection of the other pools can fail once
				_, err := s.Read(s.ctx, "m")
				t.Logf("read: %v", err)
			}
			id := fmt.Sprintf("m-%d", round)
			if fresh, err := s.attempt(s.ctx, id, nil); err == nil && !fresh {
				t.Error("a duplicate of nothing")
			}
			s.settle(id)
			total++
			if _, counter := s.stored(id); counter != 1 {
				t.Errorf("counter %q is %d", id, counter)
			}
		}
		s.want("m-0", total, 1)
	})
}

// killOthers ends all connections to the database but one.
func (s *sqlTest) killOthers(d drivers.Driver) {
	s.Helper()
	if d.Dialect == sqlstore.PostgreSQL {
		s.outside("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()")
		return
	}
	conn, err := s.direct.Conn(s.ctx)
	if err != nil {
		s.Fatal(err)
	}
	defer conn.Close()
	var database string
	if err := conn.QueryRowContext(s.ctx, "SELECT DATABASE()").Scan(&database); err != nil {
		s.Fatal(err)
	}
	if err := servers.KillMariaDBSessions(s.ctx, conn, database); err != nil {
		s.Fatal(err)
	}
}

// After its return a handler can't use the transaction, nor its rows and
// statements.
func TestSQLStoreKeptHandles(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		for _, fail := range []bool{false, true} {
			s := newSQLTest(t, d, sqlFixture{})
			s.outside("INSERT INTO storetest_counters VALUES ('a', 0), ('b', 0)")
			var (
				kept *sql.Tx
				rows *sql.Rows
				stmt *sql.Stmt
			)
			_, err := s.attempt(s.ctx, "m-1", func(ctx context.Context, tx *sql.Tx) (err error) {
				kept = tx
				if stmt, err = tx.PrepareContext(ctx, "UPDATE storetest_counters SET n = n + 1 WHERE name = 'a'"); err != nil { //nolint:sqlclosecheck // left open on purpose
					return err
				}
				if rows, err = tx.QueryContext(ctx, "SELECT name FROM storetest_counters"); err != nil { //nolint:rowserrcheck,sqlclosecheck // left open on purpose
					return err
				}
				rows.Next()
				if fail {
					return errors.New("no")
				}
				return nil
			})
			if (err != nil) != fail {
				t.Fatal(err)
			}
			if _, err := stmt.ExecContext(s.ctx); err == nil {
				t.Error("a kept statement was executed")
			}
			if _, err := kept.ExecContext(s.ctx, "UPDATE storetest_counters SET n = n + 1 WHERE name = 'a'"); !errors.Is(err, sql.ErrTxDone) {
				t.Errorf("a kept transaction: %v", err)
			}
			if err := kept.Commit(); !errors.Is(err, sql.ErrTxDone) {
				t.Errorf("Commit of a kept transaction: %v", err)
			}
			for rows.Next() {
				t.Error("kept rows can be read")
			}
			want := 1
			if fail {
				want = 0
			}
			s.want("a", want, 0)
		}
	})
}
