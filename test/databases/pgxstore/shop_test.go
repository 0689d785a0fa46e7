package pgxstore_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A shop is a migrated store over a database with a stock table.
type shop struct {
	testing.TB
	url      string
	pool     *pgxpool.Pool
	observer *pgxpool.Pool // the test's own connections, which nothing breaks
	store    *pgxstore.Store
}

// openShop opens a shop over the database at url. The store's pool connects to
// through, such as a proxy, or to url if through is empty.
func openShop(t testing.TB, url, through string, change func(*pgxpool.Config)) *shop {
	t.Helper()
	if through == "" {
		through = url
	}
	c, err := pgxpool.ParseConfig(through)
	if err != nil {
		t.Fatal(err)
	}
	c.MaxConns = 8
	if change != nil {
		change(c)
	}
	s := &shop{TB: t, url: url, pool: openPool(t, c), observer: pgxFixture{mode: pgx.QueryExecModeExec}.pool(t, url, 4)}
	s.store = pgxstore.New(s.pool, pgxstore.Config{})
	if err := pgxstore.New(s.observer, pgxstore.Config{}).Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.exec("CREATE TABLE public.stock (sku text PRIMARY KEY, units integer NOT NULL); INSERT INTO stock VALUES ('tea', 100)")
	return s
}

func newShop(t testing.TB) *shop {
	t.Helper()
	return openShop(t, servers.PostgreSQL(t), "", nil)
}

// newCountingShop returns a shop in which rowsRead works. It has one connection,
// because pg_stat_force_next_flush works only for its own.
func newCountingShop(t testing.TB) *shop {
	t.Helper()
	s := openShop(t, servers.PostgreSQL(t), "", func(c *pgxpool.Config) { c.MaxConns = 1 })
	s.observer = s.pool
	if s.number("SELECT current_setting('server_version_num')::int") < 150000 {
		t.Skip("before version 15, PostgreSQL can't be asked for its counters at once")
	}
	return s
}

// rowsRead returns how many rows and index entries of a table PostgreSQL has read.
// Unlike a time, this number is the same on a busy machine.
func (s *shop) rowsRead(table string) int {
	s.Helper()
	s.exec("SELECT pg_stat_force_next_flush()")
	return s.number(`SELECT (SELECT sum(seq_tup_read) FROM pg_stat_user_tables WHERE relname = $1)
  + (SELECT sum(idx_tup_read) FROM pg_stat_user_indexes WHERE relname = $1)`, table)
}

// eachMode runs a test on a shop of its own in every query mode.
func eachMode(t *testing.T, run func(t *testing.T, s *shop)) {
	t.Parallel()
	for _, mode := range pgxModes {
		t.Run(mode.String(), func(t *testing.T) {
			t.Parallel()
			run(t, openShop(t, servers.PostgreSQL(t), "", func(c *pgxpool.Config) { c.ConnConfig.DefaultQueryExecMode = mode }))
		})
	}
}

// as opens a pool as another role.
func (s *shop) as(role string) *pgxpool.Pool {
	s.Helper()
	c, err := pgxpool.ParseConfig(s.url)
	if err != nil {
		s.Fatal(err)
	}
	c.ConnConfig.User, c.ConnConfig.Password = role, role
	return openPool(s, c)
}

// exec executes statements over the observer.
func (s *shop) exec(sql string) {
	s.Helper()
	if _, err := s.observer.Exec(context.WithoutCancel(s.Context()), sql); err != nil {
		s.Fatalf("%s: %v", sql, err)
	}
}

// number returns the number that a query over the observer returns.
func (s *shop) number(sql string, args ...any) (n int) {
	s.Helper()
	if err := s.observer.QueryRow(context.WithoutCancel(s.Context()), sql, args...).Scan(&n); err != nil {
		s.Fatalf("%s: %v", sql, err)
	}
	return n
}

// waitFor waits until a query over the observer returns n.
func (s *shop) waitFor(sql string, n int) {
	s.Helper()
	await.True(s, 20*time.Second, fmt.Sprintf("%s is %d", sql, n), func() bool { return s.number(sql) == n })
}

// wantStored checks that n messages took effect: each has a claim, and took one
// unit.
func (s *shop) wantStored(n int) {
	s.Helper()
	claims, taken := s.number("SELECT count(*) FROM yekbar.processed_messages"), s.number("SELECT 100 - units FROM stock WHERE sku = 'tea'")
	if claims != n || taken != n {
		s.Errorf("%d claims and %d units taken, want %d of each", claims, taken, n)
	}
}

// keepInFlight begins to apply a message. Its handler waits until something is
// sent to release.
func (s *shop) keepInFlight(id string) (end <-chan error, release chan<- error) {
	done, wait, open := make(chan error, 1), make(chan error, 1), make(chan struct{})
	go func() {
		_, err := s.store.Attempt(s.Context(), shopClaim(id), func(ctx context.Context, tx pgx.Tx, _ []int) error {
			close(open)
			return errors.Join(<-wait, takeOne(ctx, tx, nil))
		})
		done <- err
	}()
	select {
	case <-open:
	case err := <-done:
		s.Fatalf("the message that was to stay in flight: %v", err)
	}
	return done, wait
}

// takeOne is a handler that takes one unit.
func takeOne(ctx context.Context, tx pgx.Tx, _ []int) error {
	_, err := tx.Exec(ctx, "UPDATE stock SET units = units - 1 WHERE sku = 'tea'")
	return err
}

// takeOneStatement is takeOne as a statement, for AttemptStatements.
var takeOneStatement = [][]yekbar.Statement{{{SQL: "UPDATE stock SET units = units - 1 WHERE sku = 'tea'", MinRows: 1}}}

// An applyFunc applies a message that takes one unit.
type applyFunc func(context.Context, *shop, string) ([]yekbar.Claimed, error)

// applyWays are all ways to apply a message with pgxstore.
var applyWays = map[string]applyFunc{
	"handler": func(ctx context.Context, s *shop, id string) ([]yekbar.Claimed, error) {
		return s.store.Attempt(ctx, shopClaim(id), takeOne)
	},
	withNextClaim: func(ctx context.Context, s *shop, id string) ([]yekbar.Claimed, error) {
		return s.store.Attempt(withNext(ctx), shopClaim(id), takeOne)
	},
	"queue": func(ctx context.Context, s *shop, id string) ([]yekbar.Claimed, error) {
		return s.store.Attempt(ctx, shopClaim(id), func(ctx context.Context, tx pgx.Tx, _ []int) error {
			return pgxstore.Queue(ctx, tx, takeOneStatement[0][0])
		})
	},
	"statements": func(ctx context.Context, s *shop, id string) ([]yekbar.Claimed, error) {
		return whole.SQLOf(s.store).AttemptStatements(ctx, shopClaim(id), takeOneStatement)
	},
}

// applyAgain handles the next delivery of a message, and checks that the
// message took effect once. wantFresh tells that this delivery must apply it.
func (s *shop) applyAgain(apply applyFunc, id string, wantFresh bool) {
	s.Helper()
	got, err := apply(s.Context(), s, id)
	if err != nil || got[0].Fresh != wantFresh {
		s.Errorf("the next delivery: %+v, %v; want fresh: %v", got, err, wantFresh)
	}
	s.wantStored(1)
}

func shopClaim(id string) []yekbar.Claim {
	return []yekbar.Claim{{Consumer: "shop", MessageID: id, Fingerprint: []byte{1, 2, 3}, Wait: longWait}}
}

// longWait is a Claim.Wait that ends only if a test is stuck.
const longWait = 10 * time.Second

// heldTea returns a held message with values that are hard to store.
func heldTea() *yekbar.HeldMessage {
	all := make([]byte, 256)
	for i := range all {
		all[i] = byte(i)
	}
	return &yekbar.HeldMessage{
		Consumer: "shop", MessageID: "m-1", State: yekbar.StateParked, Reason: yekbar.ReasonPermanent, Attempts: 3,
		Fingerprint: []byte{9}, Raw: all, Errors: []string{"one", "two"}, Delay: 3 * time.Hour,
		Message: yekbar.Message{
			ID: "a\x00b\xff", Source: "/s", Type: "base64:x", Subject: "", Topic: "orders", OrderingKey: "\xfe",
			Time:   time.Date(2020, 1, 2, 3, 4, 5, 678901234, time.FixedZone("", 3600)),
			Header: yekbar.Header{{Name: "b", Value: all}, {Name: "a", Value: []byte("1")}, {Name: "b", Value: []byte{}}}, Payload: all,
		},
	}
}

// wantIs checks that errors.Is(err, want).
func wantIs(t testing.TB, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("error %v, want %v", err, want)
	}
}
