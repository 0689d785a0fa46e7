package worker_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/handlertx"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A pooledStore lets transactions and the question about the pause wait for a connection, in the
// order of their arrival, as a driver's pool does.
type pooledStore struct {
	*memtest.Store
	inUse     chan struct{}
	hidesSize bool // so the workers share nothing
}

func newPooledStore(connections int, hidesSize bool) *pooledStore {
	return &pooledStore{Store: memtest.New(), inUse: make(chan struct{}, connections), hidesSize: hidesSize}
}

func (s *pooledStore) Pool() (any, int) {
	if s.hidesSize {
		return s, 0
	}
	return s, cap(s.inUse)
}

func (s *pooledStore) withConnection(ctx context.Context, use func() error) error {
	select {
	case s.inUse <- struct{}{}:
		defer func() { <-s.inUse }()
		return use()
	case <-ctx.Done():
		return &yekbar.BusyError{Connections: cap(s.inUse)}
	}
}

func (s *pooledStore) Attempt(ctx context.Context, cs []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) (claimed []yekbar.Claimed, err error) {
	err = s.withConnection(ctx, func() error {
		claimed, err = s.Store.Attempt(handlertx.Connected(ctx), cs, fn)
		return err
	})
	return claimed, err
}

func (s *pooledStore) Paused(ctx context.Context, consumer string) (by yekbar.Actor, paused bool, err error) {
	err = s.withConnection(ctx, func() error {
		by, paused, err = s.Store.Paused(ctx, consumer)
		return err
	})
	return by, paused, err
}

func (s *pooledStore) ParkAll(ctx context.Context, hs []*yekbar.HeldMessage, wait time.Duration) (claimed []yekbar.Claimed, err error) {
	err = s.withConnection(ctx, func() error {
		claimed, err = s.Store.ParkAll(ctx, hs, wait)
		return err
	})
	return claimed, err
}

// request returns how long a request or the relay waits for a connection.
func (s *pooledStore) request() time.Duration {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	began := time.Now()
	_ = s.withConnection(ctx, func() error { return nil }) // the time shows a failure
	return time.Since(began)
}

// A wideService has consumers and effects on one pool.
type wideService struct {
	*pooledStore
	t       *testing.T
	workers []*worker.Worker
}

func newWideService(t *testing.T, connections int, twin bool) *wideService {
	return &wideService{pooledStore: newPooledStore(connections, twin), t: t}
}

var quietWorker = worker.Config{NoMinutes: true, Logger: slog.New(slog.DiscardHandler)}

// runUntilTheEnd runs a worker until the test ends, and returns when it is idle or waits.
func runUntilTheEnd(t *testing.T, w *worker.Worker) {
	ended := make(chan error)
	go func() { ended <- w.Run(t.Context()) }()
	t.Cleanup(func() { must.Succeed(t, <-ended) })
	<-w.Prepared()
	synctest.Wait()
}

// consume starts a consumer, and returns its broker.
func (s *wideService) consume(h handler) *membroker.Broker {
	b := newBroker(s.t)
	consumer := must.Get(yekbar.NewConsumer(fmt.Sprint("consumer", len(s.workers)), s.pooledStore, h, yekbar.Config{}))
	w := must.Get(worker.New(b.Source(topic), consumer, quietWorker))
	s.workers = append(s.workers, w)
	runUntilTheEnd(s.t, w)
	return b
}

// goesOn starts a healthy consumer. The result checks for a while that neither its messages nor
// requests wait.
func (s *wideService) goesOn() func(time.Duration) error {
	b := s.consume(taking(10 * time.Millisecond))
	w := s.workers[len(s.workers)-1]
	return func(d time.Duration) error {
		for i, m := range messages(int(d / time.Second)) {
			publish(s.t, b, m)
			runFor(time.Second)
			if applied, waited := w.Stats().Applied, s.request(); applied <= int64(i) || waited > time.Second {
				return fmt.Errorf("after %d s the healthy consumer has applied %d messages, and a request waits for %v", i+1, applied, waited)
			}
		}
		return w.Ready()
	}
}

func taking(d time.Duration) handler {
	return func(context.Context, *memstore.Tx, *yekbar.Message) error {
		sleep(d)
		return nil
	}
}

// lockedAfter returns a quick handler whose row is locked after a while.
func lockedAfter(d time.Duration) handler {
	lockedAt := time.Now().Add(d)
	return func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		sleep(50 * time.Millisecond)
		if time.Now().Before(lockedAt) {
			return nil
		}
		return untilCancelled(ctx, tx, m)
	}
}

func TestWorkersShareTheirPool(t *testing.T) {
	for _, connections := range []int{4, 5, 20} {
		t.Run(fmt.Sprint(connections, " connections"), func(t *testing.T) { prove(t, poolGuarantees(connections)) })
	}
}

func poolGuarantees(connections int) []guarantee {
	return []guarantee{
		{"two busy consumers that meet a lock stop nobody else", func(t *testing.T, twin bool) error {
			s := newWideService(t, connections, twin)
			check := s.goesOn()
			for _, b := range []*membroker.Broker{s.consume(lockedAfter(time.Second / 4)), s.consume(lockedAfter(time.Second))} {
				publish(t, b, messages(400)...)
			}
			return check(3 * time.Minute)
		}},
		{"after their first timeouts, ten stuck consumers stop nobody else", func(t *testing.T, twin bool) error {
			s := newWideService(t, connections, twin)
			check := s.goesOn()
			for range 10 {
				publish(t, s.consume(untilCancelled), messages(30)...)
			}
			runFor(time.Minute)
			return check(time.Minute)
		}},
		{"handlers that ignore their context don't collect all connections", func(t *testing.T, twin bool) error {
			s := newWideService(t, connections, twin)
			check := s.goesOn()
			repaired := make(chan struct{})
			b := s.consume(func(context.Context, *memstore.Tx, *yekbar.Message) error {
				<-repaired
				return nil
			})
			publish(t, b, messages(50)...)
			err := check(5 * time.Minute)

			close(repaired)
			runFor(time.Minute)
			if applied := s.workers[1].Stats().Applied; applied != 50 {
				return fmt.Errorf("%d of 50 messages were applied after the repair", applied)
			}
			return err
		}},
		{"a pool that is busy with a backlog is full, fair and healthy", func(t *testing.T, twin bool) error {
			s := newWideService(t, connections, twin)
			var brokers []*membroker.Broker
			for range 30 {
				brokers = append(brokers, s.consume(taking(500*time.Millisecond)))
			}
			for _, b := range brokers {
				publish(t, b, messages(5*connections)...)
			}

			for end := time.Now().Add(time.Minute); time.Now().Before(end); runFor(time.Second) {
				if waited := s.request(); waited > time.Second {
					return fmt.Errorf("a request waits for %v", waited)
				}
				for _, w := range s.workers {
					if err := w.Ready(); err != nil {
						return err
					}
				}
			}
			for _, w := range s.workers {
				if applied, fair := w.Stats().Applied, int64(connections*120/30); applied < fair*9/10 {
					return fmt.Errorf("%s has applied %d messages, and its share is %d", w.Name(), applied, fair)
				}
			}
			return nil
		}},
		{"effects whose ThenFuncs meet a lock stop nobody else, and call once", func(t *testing.T, twin bool) error {
			s := newWideService(t, connections, twin)
			check := s.goesOn()
			var calls, changes atomic.Int64
			call := func(context.Context, *effect.Call) ([]byte, error) {
				calls.Add(1)
				return nil, nil
			}
			unlockedAt := time.Now().Add(time.Minute)
			then := func(ctx context.Context, tx *memstore.Tx, _ *effect.Call, _ []byte) error {
				if time.Now().Before(unlockedAt) {
					return untilCancelled(ctx, tx, nil)
				}
				changes.Add(1)
				return nil
			}
			for _, name := range []string{"charge", "refund"} {
				e := must.Get(effect.New(name, s.pooledStore, call, then, effect.Config{}))
				runUntilTheEnd(t, must.Get(e.Worker(quietWorker)))
				plan(t, s.Store, e, messages(30)...)
			}

			err := check(3 * time.Minute)
			if err == nil && (calls.Load() != 60 || changes.Load() != 60) {
				return fmt.Errorf("60 effects made %d calls and %d changes", calls.Load(), changes.Load())
			}
			return err
		}},
	}
}

func plan(t *testing.T, s *memtest.Store, e *effect.Effect[*memstore.Tx], ms ...*yekbar.Message) {
	for _, m := range ms {
		must.Succeed(t, s.InTx(t.Context(), func(ctx context.Context, tx *memstore.Tx) error { return e.Plan(ctx, tx, m) }))
	}
}

func TestHowMuchOfThePoolABusyConsumerGets(t *testing.T) {
	for _, c := range []struct{ connections, idle, want int }{
		{connections: 1, idle: 29, want: 1},
		{connections: 4, idle: 0, want: 4},
		{connections: 4, idle: 29, want: 4},
		{connections: 16, idle: 0, want: 16},
		{connections: 20, idle: 29, want: 16},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newWideService(t, c.connections, false)
			for range c.idle {
				s.consume(doNothing)
			}
			publish(t, s.consume(taking(700*time.Millisecond)), messages(100)...)

			runFor(time.Second)
			if got := len(s.inUse); got != c.want {
				t.Errorf("%+v: it uses %d connections", c, got)
			}
		})
	}
}

func TestASmallPoolIsLoggedOnce(t *testing.T) {
	for _, c := range []struct{ connections, consumers, want int }{{4, 1, 0}, {4, 30, 1}, {10, 2, 0}, {20, 30, 0}} {
		var log strings.Builder
		synctest.Test(t, func(t *testing.T) {
			s, config := newPooledStore(c.connections, false), worker.Config{Logger: logTo(&log)}
			for i := range c.consumers {
				consumer := must.Get(yekbar.NewConsumer(fmt.Sprint(i), s, doNothing, yekbar.Config{}))
				runUntilTheEnd(t, must.Get(worker.New(newBroker(t).Source(topic), consumer, config)))
			}
		})
		if got := strings.Count(log.String(), "pool_max_conns=20"); got != c.want {
			t.Errorf("%+v: %d warnings", c, got)
		}
	}
}

// While a slow tenant's message waits for a connection, another replica applies a copy of it, and
// pruning deletes that claim.
func TestAMessageGetsTooOldWhileItWaitsForThePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const wait = 3 * time.Hour
		s := newWideService(t, 4, false)
		start := func(name string, h handler, c yekbar.Config) (*yekbar.Consumer[*memstore.Tx], *membroker.Broker) {
			consumer, b := must.Get(yekbar.NewConsumer(name, s.pooledStore, h, c)), newBroker(t)
			runUntilTheEnd(t, must.Get(worker.New(b.Source(topic), consumer, quietWorker)))
			return consumer, b
		}

		var applied atomic.Int64
		book := func(ctx context.Context, _ *memstore.Tx, m *yekbar.Message) error {
			switch m.ID {
			case "hangs":
				<-ctx.Done()
				return ctx.Err()
			case "invoice":
				applied.Add(1)
			}
			return nil
		}
		subject := func(m *yekbar.Message) (string, error) { return m.Subject, nil }
		billing, invoices := start("billing", book, yekbar.Config{Tenant: subject, Retention: time.Hour})

		// One tenant becomes slow. A success of another shows that the consumer itself is not.
		publish(t, invoices, &yekbar.Message{ID: "hangs", Subject: "slow"})
		runFor(15 * time.Second)
		publish(t, invoices, &yekbar.Message{ID: "works", Subject: "quick"})
		runFor(time.Minute)

		// Three consumers take the connections that slow work may have. The first message of each
		// shows that it is slow. An ID says how long its message takes.
		report := func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			return taking(must.Get(time.ParseDuration(m.ID)))(ctx, tx, m)
		}
		for i := range 3 {
			_, reports := start(fmt.Sprint("reports", i), report, yekbar.Config{Timeout: 2 * wait})
			for _, takes := range []time.Duration{2 * time.Second, wait} {
				publish(t, reports, &yekbar.Message{ID: takes.String()})
				runFor(5 * time.Second)
			}
		}

		publish(t, invoices, &yekbar.Message{ID: "invoice", Subject: "slow"})
		runFor(time.Second)
		if applied.Load() != 0 {
			t.Error("the message did not wait for the pool")
		}
		must.Get(billing.Process(t.Context(), &yekbar.Message{ID: "invoice", Subject: "slow", Topic: topic}))
		runFor(wait + time.Hour)

		if n := applied.Load(); n != 1 {
			t.Errorf("the invoice was applied %d times, want once", n)
		}
	})
}
