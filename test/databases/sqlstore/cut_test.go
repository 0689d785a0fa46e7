package sqlstore_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestEachLostConnectionIsAnOutage cuts a new connection at each message that a call sends.
// Workers and relays wait only for an error that the store reports as an outage. Any other
// one ends a worker that starts, or counts against a message.
func TestEachLostConnectionIsAnOutage(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, d drivers.Driver) {
		test, p := behindProxy(t, d, sqlFixture{})
		var db *sql.DB
		calls := storeCalls[*sql.Tx]()
		calls["ClaimTx"] = func(ctx context.Context, s fullStore[*sql.Tx], name string) error {
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				return errors.Join(yekbar.ErrUnavailable, err) // not a call of the store
			}
			defer func() { _ = tx.Rollback() }()
			return errorOf(yekbar.ClaimTx(ctx, s, tx, name, &yekbar.Message{ID: "m"}))
		}
		for name, guarded := range map[string]bool{"guarded": true, "unguarded": false} {
			t.Run(name, func(t *testing.T) {
				if !guarded {
					servers.Long(t)
				}
				cutEverywhere(t, p, calls, func() (fullStore[*sql.Tx], func()) {
					db = d.Open(t, test.dsn, guarded)
					store := sqlstore.New(db, d.Dialect, sqlstore.Config{AllowUnguarded: "the test compares both kinds of pool"})
					return fullStoreOf(store), func() { _ = db.Close() }
				})
			})
		}
	})
	t.Run("pgxstore", func(t *testing.T) {
		t.Parallel()
		_, p := behindProxy(t, drivers.Named(t, "pgx"), sqlFixture{})
		cutEverywhere(t, p, storeCalls[pgx.Tx](), func() (fullStore[pgx.Tx], func()) {
			pool, err := pgxstore.Open(t.Context(), p.URL())
			if err != nil {
				t.Fatal(err)
			}
			return fullStoreOf(pgxstore.New(pool, pgxstore.Config{})), pool.Close
		})
	})
}

func TestMigrateGoesOnAfterACutStatement(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, d drivers.Driver) {
		test, p := behindProxy(t, d, sqlFixture{})
		s := whole.SQLOf(test.Store)
		if err := s.MigrateTo(test.ctx, 3); err != nil {
			t.Fatal(err)
		}
		cut := p.Arm(proxy.Fault{On: proxy.Contains("CREATE TABLE"), Do: proxy.CutBefore})
		if err := errors.Join(s.Migrate(test.ctx), cut.Wait(test.ctx)); err != nil {
			t.Fatal(err)
		}
		if have, want, err := s.SchemaVersion(test.ctx); have != want || err != nil {
			t.Errorf("the tables have version %d, want %d: %v", have, want, err)
		}
	})
}

// cutEverywhere repeats each call with a later cut, until it ends before its cut.
func cutEverywhere[Tx any](t *testing.T, p *proxy.Proxy, calls map[string]storeCall[Tx], open func() (s fullStore[Tx], end func())) {
	// Most messages have no SQL. The short tests leave those out.
	counts := func(m proxy.Message) bool { return m.Text != "" || !testing.Short() }
	cutAt := func(call storeCall[Tx], n int64) (cut bool, err error) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		s, end := open()
		defer end()
		var seen atomic.Int64
		p.Arm(proxy.Fault{Do: proxy.CutBefore, On: func(m proxy.Message) bool { return counts(m) && seen.Add(1) == n }})
		err = call(ctx, s, rand.Text())
		return seen.Swap(n) >= n, err // after the swap, the fault can't happen any more
	}
	for _, name := range slices.Sorted(maps.Keys(calls)) {
		for n, cut := int64(1), true; cut; n++ {
			var err error
			switch cut, err = cutAt(calls[name], n); {
			case !cut && (err != nil || n == 1), n > 1000:
				t.Fatalf("%s after %d cuts: %v", name, n-1, err)
			case err != nil && !errors.Is(err, yekbar.ErrUnavailable) && !errors.Is(err, yekbar.ErrCommitUnknown):
				t.Errorf("%s, cut at message %d: %v; want an outage", name, n, err)
			}
		}
	}
}

// A fullStore has all methods that a store with a database has.
type fullStore[Tx any] struct {
	whole.Store[Tx]
	storage.Migrator
}

func fullStoreOf[Tx any](s yekbar.Store[Tx]) fullStore[Tx] {
	return fullStore[Tx]{whole.Of(s), whole.SQLOf(s)}
}

// A storeCall gets a name for a consumer or relay that no other call has used.
type storeCall[Tx any] func(ctx context.Context, s fullStore[Tx], name string) error

func errorOf[T any](_ T, err error) error { return err }

// storeCalls returns what workers and relays ask of a store.
func storeCalls[Tx any]() map[string]storeCall[Tx] {
	return map[string]storeCall[Tx]{
		"Migrate":   func(ctx context.Context, s fullStore[Tx], _ string) error { return s.Migrate(ctx) },
		"Check":     func(ctx context.Context, s fullStore[Tx], _ string) error { return s.Check(ctx) },
		"Consumers": func(ctx context.Context, s fullStore[Tx], _ string) error { return errorOf(s.Consumers(ctx)) },
		"Register": func(ctx context.Context, s fullStore[Tx], name string) error {
			return s.Register(ctx, storage.Registration{Consumer: name, Subscription: name})
		},
		"positions": func(ctx context.Context, s fullStore[Tx], name string) error {
			return errors.Join(errorOf(s.Positions(ctx, name)), s.SavePositions(ctx, name, map[string]string{"0": "1"}))
		},
		"retention": func(ctx context.Context, s fullStore[Tx], name string) error {
			_, err := s.Watermark(ctx, name, time.Hour)
			if err == nil {
				_, _, err = s.Prune(ctx, name, 10)
			}
			return err
		},
		"Paused": func(ctx context.Context, s fullStore[Tx], name string) error {
			_, _, err := s.Paused(ctx, name)
			return err
		},
		"count attempts": func(ctx context.Context, s fullStore[Tx], name string) error {
			return errors.Join(errorOf(s.Start(ctx, name, "m", time.Minute)), errorOf(s.AddFailure(ctx, name, "m", "failed")), s.ClearAttempts(ctx, name, "m"))
		},
		"park and call": func(ctx context.Context, s fullStore[Tx], name string) error {
			_, err := s.Hold(ctx, &yekbar.HeldMessage{Consumer: name, MessageID: "m", State: yekbar.StateParked, Reason: yekbar.ReasonAttempts}, storage.AnyVersion)
			if err != nil {
				return err
			}
			_, _, err = s.BeginCall(ctx, name, "m", storage.AnyVersion, 0)
			return errors.Join(err, errorOf(s.HeldKeys(ctx, name, storage.KeyFilter{})), errorOf(s.TakeDue(ctx, name, 1, time.Minute)))
		},
		"claim and send": func(ctx context.Context, s fullStore[Tx], name string) error {
			out, err := outbox.New(s, outbox.Config{})
			if err != nil {
				return err
			}
			return errorOf(s.Attempt(ctx, sqlClaim(name), func(ctx context.Context, tx Tx, _ []int) error {
				return out.AddOrdered(ctx, tx, &yekbar.Message{ID: name, Topic: "orders", OrderingKey: name})
			}))
		},
		"relay": func(ctx context.Context, s fullStore[Tx], _ string) error {
			q := s.OutboxQueue()
			l, err := q.Lease(ctx, "relay", nil, time.Minute)
			if err != nil {
				return err
			}
			return errors.Join(errorOf(q.Wake(ctx, l.Lanes)), errorOf(q.Next(ctx, l.Lanes, 0, 10)), errorOf(q.Stats(ctx)), q.Leave(ctx, "relay"))
		},
	}
}
