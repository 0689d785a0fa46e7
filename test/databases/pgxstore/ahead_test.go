package pgxstore_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/run/handling"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// withNextClaim is one of applyWays.
const withNextClaim = "with the next claim"

// A guesser stands for a worker that has a message waiting.
type guesser struct {
	handling.Watcher
	next yekbar.Claim
}

func (g guesser) Consumer() string { return g.next.Consumer }

func (g guesser) NextClaim(yekbar.Claim) (yekbar.Claim, bool) { return g.next, true }

func withNext(ctx context.Context) context.Context {
	return handling.WithWatcher(ctx, guesser{next: shopClaim("next")[0]})
}

// A claimTracer counts the claims whose IDs begin with "next".
type claimTracer struct{ ahead, alone atomic.Int64 }

func (c *claimTracer) TraceQueryStart(ctx context.Context, conn *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	// The claim of a parked message comes with a DELETE.
	isClaim := strings.HasPrefix(q.SQL, "INSERT") || strings.HasPrefix(q.SQL, "DELETE")
	if isClaim && slices.ContainsFunc(q.Args, func(a any) bool { return strings.HasPrefix(fmt.Sprint(a), "next") }) {
		if conn.PgConn().TxStatus() == 'T' { // the previous message's transaction is still open
			c.ahead.Add(1)
		} else {
			c.alone.Add(1)
		}
	}
	return ctx
}

func (*claimTracer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// An aheadShop has the messages "first" and "next".
type aheadShop struct {
	*shop
	claims *claimTracer
}

func openAheadShop(t *testing.T, url string, change func(*pgxpool.Config)) aheadShop {
	t.Helper()
	claims := new(claimTracer)
	return aheadShop{openShop(t, url, "", func(c *pgxpool.Config) { c.ConnConfig.Tracer = claims; change(c) }), claims}
}

func (s aheadShop) first(handler func(context.Context, pgx.Tx, []int) error) error {
	_, err := s.store.Attempt(withNext(s.Context()), shopClaim("first"), handler)
	return err
}

func (s aheadShop) applyFirst(handler func(context.Context, pgx.Tx, []int) error) {
	s.Helper()
	if err := s.first(handler); err != nil {
		s.Fatalf("the first message: %v", err)
	}
}

const openTransactions = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND backend_xid IS NOT NULL AND backend_type = 'client backend'"

// untilAhead repeats a story until the next claim went with COMMIT in it, and the next message
// sent none of its own. On a busy machine the store may do without that.
func (s aheadShop) untilAhead(story func(s aheadShop)) {
	s.Helper()
	for range 50 {
		s.waitFor(openTransactions, 0)
		s.exec("DELETE FROM yekbar.held_messages; DELETE FROM yekbar.processed_messages; UPDATE stock SET units = 100")
		s.store = pgxstore.New(s.pool, pgxstore.Config{})
		s.claims.ahead.Store(0)
		s.claims.alone.Store(0)
		story(s)
		if s.Failed() || s.claims.ahead.Load() == 1 && s.claims.alone.Load() == 0 {
			return
		}
	}
	s.Error("the next claim never went with COMMIT")
}

// park parks a message, and returns the claim that applies this version of it.
func (s aheadShop) park(id, payload string) []yekbar.Claim {
	s.Helper()
	other := pgxstore.New(s.observer, pgxstore.Config{})
	h := &yekbar.HeldMessage{
		Consumer: "shop", MessageID: id, State: yekbar.StateParked, Reason: yekbar.ReasonMadeWay,
		Message: yekbar.Message{ID: id, Payload: []byte(payload)},
	}
	if _, err := whole.Backend(other).Hold(s.Context(), h, storage.AnyVersion); err != nil {
		s.Fatal(err)
	}

	due, err := whole.Backend(other).TakeDue(s.Context(), "shop", 1, time.Minute)
	if err != nil || len(due) != 1 {
		s.Fatalf("%d messages are due: %v", len(due), err)
	}
	return []yekbar.Claim{{Consumer: "shop", MessageID: id, FromParked: true, Version: due[0].Version, Wait: longWait}}
}

// applyParkedFirst parks and applies the message "first", while a worker has next waiting.
func (s aheadShop) applyParkedFirst(next []yekbar.Claim) {
	s.Helper()
	ctx := handling.WithWatcher(s.Context(), guesser{next: next[0]})
	if _, err := s.store.Attempt(ctx, s.park("first", ""), takeOne); err != nil {
		s.Fatalf("the first message: %v", err)
	}
}

// wantNextStillParked checks that only the first message has taken effect.
func (s aheadShop) wantNextStillParked() {
	s.Helper()
	s.waitFor(openTransactions, 0)
	parked := s.number("SELECT count(*) FROM yekbar.held_messages JOIN yekbar.processed_messages p USING (message_id) WHERE p.state = 'parked'")
	if taken := s.number("SELECT 100 - units FROM stock WHERE sku = 'tea'"); parked != 1 || taken != 1 {
		s.Errorf("%d messages are parked and %d units taken, want 1 of each", parked, taken)
	}
}

func queueOne(minRows int) func(context.Context, pgx.Tx, []int) error {
	return func(ctx context.Context, tx pgx.Tx, _ []int) error {
		return pgxstore.Queue(ctx, tx, yekbar.Statement{SQL: "UPDATE stock SET units = units - $1 WHERE sku = $2", Args: []any{1, "tea"}, MinRows: minRows})
	}
}

var aheadStories = map[string]func(s aheadShop){
	"both are applied": func(s aheadShop) {
		s.applyFirst(queueOne(1))
		if got, err := s.store.Attempt(s.Context(), shopClaim("next"), takeOne); err != nil || !got[0].Fresh {
			s.Errorf("the next message: %+v, %v", got, err)
		}
		s.wantStored(2)
	},
	"the next handler fails": func(s aheadShop) {
		s.applyFirst(takeOne)
		_, err := s.store.Attempt(s.Context(), shopClaim("next"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
			return errors.Join(takeOne(ctx, tx, nil), errors.ErrUnsupported)
		})
		wantIs(s, err, errors.ErrUnsupported)
		s.wantStored(1)
	},
	"the next message is a duplicate": func(s aheadShop) {
		if _, err := pgxstore.New(s.observer, pgxstore.Config{}).Attempt(s.Context(), shopClaim("next"), takeOne); err != nil {
			s.Fatal(err)
		}
		s.applyFirst(takeOne)
		if got, err := s.store.Attempt(s.Context(), shopClaim("next"), takeOne); err != nil || got[0].Fresh || got[0].State != yekbar.StateApplied {
			s.Errorf("the next message: %+v, %v", got, err)
		}
		s.wantStored(2)
	},
	"the next message never comes": func(s aheadShop) {
		s.applyFirst(takeOne)
		s.waitFor(openTransactions, 0)
		s.wantStored(1)
	},
	"both are parked": func(s aheadShop) {
		next := s.park("next", "")
		s.applyParkedFirst(next)
		if got, err := s.store.Attempt(s.Context(), next, takeOne); err != nil || !got[0].Fresh {
			s.Errorf("the next message: %+v, %v", got, err)
		}
		s.wantStored(2)
		s.waitFor("SELECT count(*) FROM yekbar.held_messages", 0)
	},
	"the next parked message never comes": func(s aheadShop) {
		s.applyParkedFirst(s.park("next", ""))
		s.wantNextStillParked()
	},
	"the next parked message has been changed": func(s aheadShop) {
		next := s.park("next", "old")
		s.park("next", "new")
		s.applyParkedFirst(next)
		_, err := s.store.Attempt(s.Context(), next, takeOne)
		wantIs(s, err, yekbar.ErrChanged)
		s.wantNextStillParked()
	},
	"COMMIT is refused": func(s aheadShop) {
		err := s.first(func(ctx context.Context, tx pgx.Tx, _ []int) error {
			_, err := tx.Exec(ctx, "INSERT INTO slots VALUES (1), (1)")
			return err
		})
		if err == nil || !yekbar.CountsAsAttempt(err) || errors.Is(err, yekbar.ErrBoundary) {
			s.Errorf("a deferred constraint: %v", err)
		}
		s.waitFor(openTransactions, 0)
		s.wantStored(0)
	},
	"a queued statement fails": func(s aheadShop) {
		if err := s.first(queueOne(2)); !errors.As(err, new(*yekbar.RowsError)) || errors.Is(err, yekbar.ErrBoundary) {
			s.Errorf("too few rows: %v", err)
		}
		s.waitFor(openTransactions, 0)
		s.wantStored(0)
	},
	"the next claim fails": func(s aheadShop) {
		s.exec("ALTER TABLE yekbar.processed_messages ADD CONSTRAINT not_next CHECK (message_id <> 'next')")
		defer s.exec("ALTER TABLE yekbar.processed_messages DROP CONSTRAINT not_next")
		s.applyFirst(takeOne)
		_, err := s.store.Attempt(s.Context(), shopClaim("next"), takeOne)
		wantIs(s, err, yekbar.ErrEnvironment)
		s.wantStored(1)
	},
	"the next claim waits for a copy": func(s aheadShop) {
		other := *s.shop
		other.store = pgxstore.New(s.observer, pgxstore.Config{})
		end, release := other.keepInFlight("next")
		s.applyFirst(takeOne)
		ctx, cancel := context.WithTimeout(s.Context(), 50*time.Millisecond)
		defer cancel()
		// A claim that has given up would fail with ErrInFlight.
		_, err := s.store.Attempt(ctx, shopClaim("next"), takeOne)
		wantIs(s, err, context.DeadlineExceeded)
		if errors.Is(err, yekbar.ErrInFlight) {
			s.Errorf("the first message ended only after the next claim's wait: %v", err)
		}
		release <- nil
		if err := <-end; err != nil {
			s.Error(err)
		}
		s.wantStored(2)
	},
	"the next transaction has the default settings": func(s aheadShop) {
		s.applyFirst(func(ctx context.Context, tx pgx.Tx, _ []int) error {
			_, err := tx.Exec(ctx, "UPDATE stock SET units = units - 1; SET LOCAL lock_timeout = 77; SET LOCAL shop.tenant = 'a'; SET LOCAL transaction_read_only = on")
			return err
		})
		var settings string
		_, err := s.store.Attempt(s.Context(), shopClaim("next"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
			const show = "SELECT concat(current_setting('lock_timeout'), current_setting('shop.tenant', true), current_setting('transaction_read_only'))"
			return errors.Join(tx.QueryRow(ctx, show).Scan(&settings), takeOne(ctx, tx, nil))
		})
		if err != nil || settings != "0off" {
			s.Errorf("settings %q, want \"0off\": %v", settings, err)
		}
		s.wantStored(2)
	},
}

// The next message's claim goes with COMMIT. Whatever becomes of either, the other one is not
// affected, and no claim is stored without its change.
func TestPgxStoreClaimAhead(t *testing.T) {
	t.Parallel()
	run := func(name string, database func(testing.TB) string, mode pgx.QueryExecMode) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openAheadShop(t, database(t), func(c *pgxpool.Config) { c.ConnConfig.DefaultQueryExecMode = mode })
			s.exec("CREATE TABLE slots (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)")
			for name, story := range aheadStories {
				t.Run(name, func(t *testing.T) {
					s.TB = t
					s.untilAhead(story)
				})
			}
		})
	}
	for _, mode := range pgxModes {
		run(mode.String(), servers.PostgreSQL, mode)
	}
	run("PgBouncer", servers.PgBouncer, pgx.QueryExecModeCacheDescribe)
}

// A claim that was sent ahead serves only the same version of a parked message.
func TestPgxStoreChecksTheVersionOfAMessageThatWasClaimedAhead(t *testing.T) {
	t.Parallel()
	s := openAheadShop(t, servers.PostgreSQL(t), func(*pgxpool.Config) {})
	old := s.park("next", "old")
	s.applyParkedFirst(s.park("next", "new"))

	_, err := s.store.Attempt(s.Context(), old, takeOne)
	wantIs(s, err, yekbar.ErrChanged)
	s.wantNextStillParked()
}

// A connection that serves one message after the other must not pass the pool's hooks by,
// nor keep others waiting.
func TestPgxStoreReturnsTheConnectionInsteadOfClaimingAhead(t *testing.T) {
	t.Parallel()
	prepare := func(context.Context, *pgx.Conn) (bool, error) { return true, nil }
	for name, c := range map[string]struct {
		pool    func(*pgxpool.Config)
		before  func(aheadShop)
		handler string
	}{
		"PrepareConn":  {pool: func(c *pgxpool.Config) { c.PrepareConn = prepare }},
		"AfterRelease": {pool: func(c *pgxpool.Config) { c.AfterRelease = func(*pgx.Conn) bool { return true } }},
		"NoClaimAhead": {before: func(s aheadShop) { s.store = pgxstore.New(s.pool, pgxstore.Config{NoClaimAhead: true}) }},
		"others use the full pool": {
			pool:   func(c *pgxpool.Config) { c.MaxConns = 1 },
			before: func(s aheadShop) { _ = s.pool.Ping(s.Context()) },
		},
		"it was out for long": {handler: "SELECT pg_sleep(0.1)"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openAheadShop(t, servers.PostgreSQL(t), func(config *pgxpool.Config) {
				if c.pool != nil {
					c.pool(config)
				}
			})
			if c.before != nil {
				c.before(s)
			}
			s.applyFirst(func(ctx context.Context, tx pgx.Tx, _ []int) error {
				_, err := tx.Exec(ctx, c.handler)
				return err
			})
			if s.claims.ahead.Load() > 0 {
				t.Error("the next message was claimed ahead")
			}
		})
	}
}

// Others may wait in a pooler, where the store can't see them.
func TestPgxStoreKeepsAPoolersConnectionOnlyBriefly(t *testing.T) {
	t.Parallel()
	s := openAheadShop(t, servers.PgBouncer(t), func(c *pgxpool.Config) { c.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeExec })
	if err := s.store.Check(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.applyFirst(func(ctx context.Context, tx pgx.Tx, _ []int) error {
		_, err := tx.Exec(ctx, "SELECT pg_sleep(0.005)")
		return err
	})
	if s.claims.ahead.Load() > 0 {
		t.Error("the next message was claimed ahead")
	}
}

// A worker with more handlers than connections claims ahead, and applies each message once.
// Some come twice, and some fail at COMMIT the first time.
func TestWorkerClaimsAhead(t *testing.T) {
	t.Parallel()
	s := openAheadShop(t, servers.PostgreSQL(t), func(c *pgxpool.Config) { c.MaxConns = 2 })
	s.exec("CREATE TABLE slots (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)")
	var calls atomic.Int64
	consumer, err := yekbar.NewConsumer("shop", s.store, func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message) error {
		if calls.Add(1)%50 == 0 {
			_ = pgxstore.Queue(ctx, tx, yekbar.Statement{SQL: "INSERT INTO slots VALUES (1), (1)"})
		}
		return takeOne(ctx, tx, nil)
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	b := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
	w, err := worker.New(b.Source("orders"), consumer, worker.Config{Concurrency: 4, Backoff: yekbar.Backoff{Min: time.Millisecond}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	sent := 0
	for ; sent < 10_000 && s.claims.ahead.Load() < 100; s.waitFor("SELECT count(*) FROM yekbar.processed_messages WHERE state = 'applied'", sent) {
		for range 200 {
			copies := []*yekbar.Message{{ID: fmt.Sprint("next-", sent), Topic: "orders"}}
			if sent%20 == 0 {
				copies = append(copies, copies[0])
			}
			if err := b.Publisher().Publish(ctx, copies); err != nil {
				t.Fatal(err)
			}
			sent++
		}
	}
	stop()
	if <-ended != nil || s.claims.ahead.Load() < 100 {
		t.Errorf("%d of %d messages were claimed ahead, or the worker failed", s.claims.ahead.Load(), sent)
	}
	s.wantStored(sent)
}
