// Package worker_test runs workers over real databases and a broker in memory, for faults
// that depend on the database.
package worker_test

import (
	"context"
	"database/sql"
	"log/slog"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

const consumer = "inventory"

// A site is a new database and a broker. The consumer stores each message's payload as its
// result, so the claim shows which payload was applied.
type site struct {
	*testing.T
	storage.Backend
	store  yekbar.Store[any]
	broker *membroker.Broker

	beforeHold, afterTake func() // of the worker; nil: nothing happens
}

func newSite[Tx any](t *testing.T, s yekbar.Store[Tx]) *site {
	store := yekbar.MapTx(s, func(_ context.Context, tx Tx) (any, error) { return tx, nil }, func(tx any) (Tx, error) { return tx.(Tx), nil })
	return &site{T: t, Backend: whole.Backend(s), store: store, broker: membroker.New(membroker.Config{Capabilities: membroker.Typical()})}
}

func sqlSite(t *testing.T, d drivers.Driver) *site {
	store, _ := d.Store(t, sqlstore.Config{})
	return newSite[*sql.Tx](t, store)
}

// onEachStore runs a test on every store and database.
func onEachStore(t *testing.T, test func(s *site)) {
	t.Parallel()
	t.Run("memstore", func(t *testing.T) { test(newSite[*memstore.Tx](t, memtest.New())) })
	t.Run("pgxstore", func(t *testing.T) {
		pool := must.Get(pgxstore.Open(t.Context(), drivers.Named(t, "pgx").DSN(t)))
		t.Cleanup(pool.Close)
		store := pgxstore.New(pool, pgxstore.Config{})
		must.Get(0, store.Migrate(t.Context()))
		test(newSite[pgx.Tx](t, store))
	})
	drivers.Each(t, func(t *testing.T, d drivers.Driver) { test(sqlSite(t, d)) })
}

// hooked is the store as the worker sees it.
type hooked struct {
	whole.Store[any]
	s *site
}

func (h hooked) Hold(ctx context.Context, m *yekbar.HeldMessage, version yekbar.Version) (bool, error) {
	if h.s.beforeHold != nil {
		h.s.beforeHold()
	}
	return h.Store.Hold(ctx, m, version)
}

func (h hooked) TakeDue(ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
	due, err := h.Store.TakeDue(ctx, consumer, limit, lease)
	if len(due) > 0 && h.s.afterTake != nil {
		h.s.afterTake()
	}
	return due, err
}

// work runs a worker until the test ends.
func (s *site) work(h yekbar.Handler[any], yc yekbar.Config, wc worker.Config) {
	c := must.Get(yekbar.NewResultConsumer(consumer, hooked{whole.Of(s.store), s}, func(ctx context.Context, tx any, m *yekbar.Message) ([]byte, error) {
		return m.Payload, h(ctx, tx, m)
	}, yc))
	s.run(c, wc)
}

// run runs a worker for a consumer until the test ends.
func (s *site) run(c worker.Processor, wc worker.Config) *worker.Worker {
	wc.Logger = slog.New(slog.DiscardHandler)
	w, ended := must.Get(worker.New(s.broker.Source("orders"), c, wc)), make(chan error)
	go func() { ended <- w.Run(s.Context()) }()
	s.Cleanup(func() {
		if err := <-ended; err != nil {
			s.Error(err)
		}
	})
	return w
}

func message(id, payload string) *yekbar.Message {
	return &yekbar.Message{ID: id, Topic: "orders", Payload: []byte(payload)}
}

func (s *site) publish(id, payload string) {
	must.Get(0, s.broker.Publisher().Publish(s.Context(), []*yekbar.Message{message(id, payload)}))
}

// await waits until done returns true. It may be called in any goroutine.
func (s *site) await(what string, done func() bool) {
	if !await.Within(time.Minute, done) {
		s.Errorf("after a minute, the test still waits for %s; the database holds %q", what, s.held())
	}
}

func (s *site) awaitAcknowledged(n int) {
	s.await("the acknowledgements", func() bool { return s.broker.Counts("orders").Acked >= n })
}

// held describes the held messages: payload, state and reason.
func (s *site) held() (all []string) {
	for h, err := range s.Held(context.Background(), yekbar.HeldFilter{}) {
		all = append(all, string(must.Get(h, err).Message.Payload)+" "+string(h.State)+" "+h.Reason)
	}
	slices.Sort(all)
	return all
}

// want checks the payload that was applied as m-1, or "", and the held messages.
func (s *site) want(applied string, held ...string) {
	s.Helper()
	if c := must.Get(s.Claim(s.Context(), consumer, "m-1")); string(c.Result) != applied || !slices.Equal(s.held(), held) {
		s.Errorf("the payload %q was applied, and the database holds %q; want %q and %q", c.Result, s.held(), applied, held)
	}
}
