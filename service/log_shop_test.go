package service_test

import (
	"context"
	"errors"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/standstill"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/worker"
)

// A loggedShop sends orders through an outbox, a consumer and an effect, and keeps its whole log.
type loggedShop struct {
	*service.Service[tx]
	t        *testing.T
	database *database
	broker   *membroker.Broker
	box      *outbox.Outbox[tx]
	freeze   func(time.Duration)
	stop     func()

	nextHandler, nextCall chan step // each replaces one run
	charged               atomic.Int64

	mu    sync.Mutex
	lines []string
}

type step = func(context.Context) error

// startLoggedShop needs virtual time.
func startLoggedShop(t *testing.T, c effect.Config) *loggedShop {
	s := &loggedShop{
		t: t, database: &database{Store: memtest.New(), nextStart: make(chan step, 1)}, broker: membroker.New(membroker.Config{Topics: []string{"orders"}}),
		nextHandler: make(chan step, 1), nextCall: make(chan step, 1),
	}
	s.Service = service.New[tx](s.database, service.Config{Logger: slog.New(slog.NewTextHandler(s, nil)), Release: "v1"})
	s.box = s.Outbox(s.broker.Publisher(), outbox.Config{}, outbox.RelayConfig{})
	charges := s.Effect("charge", func(ctx context.Context, _ *effect.Call) ([]byte, error) {
		return nil, runNext(ctx, s.nextCall)
	}, func(context.Context, tx, *effect.Call, []byte) error {
		s.charged.Add(1)
		return nil
	}, c, worker.Config{})
	s.Consume("inventory", s.broker.Source("orders"), func(ctx context.Context, tx tx, _ *yekbar.Message) error {
		if err := runNext(ctx, s.nextHandler); err != nil {
			return err
		}
		return charges.PlanJSON(ctx, tx, "", 1)
	}, yekbar.Config{}, worker.Config{})

	ctx, cancel := context.WithCancelCause(t.Context())
	ctx, s.freeze = standstill.Simulate(ctx)
	ended := make(chan error)
	go func() { ended <- s.Run(ctx) }()
	s.stop = sync.OnceFunc(func() {
		cancel(errors.New("Ctrl-C"))
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(s.stop)

	s.wantLog("the service is starting.* release=v1 consumers=1 effects=1 relays=1", "the relay has started",
		"consuming consumer=inventory subscription=", "performing effects.* consumer=charge")
	return s
}

func runNext(ctx context.Context, next chan step) error {
	select {
	case run := <-next:
		return run(ctx)
	default:
		return nil
	}
}

func (s *loggedShop) order() {
	must.Succeed(s.t, s.database.InTx(s.t.Context(), func(ctx context.Context, tx tx) error { return s.box.AddJSON(ctx, tx, "orders", "", 1) }))
}

func (s *loggedShop) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lines = append(s.lines, string(line))
	return len(line), nil
}

var annoying = regexp.MustCompile(`\d\.\d\d+[mµ]?s\b|attempt=0`)

// wantLog lets five minutes pass. Then it wants one new line for each pattern, and no other.
func (s *loggedShop) wantLog(patterns ...string) {
	s.t.Helper()
	<-time.After(5 * time.Minute)
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, line := range s.lines {
		i := slices.IndexFunc(patterns, func(p string) bool { return regexp.MustCompile(p).MatchString(line) })
		if i < 0 || annoying.MatchString(line) {
			s.t.Errorf("an unwanted line: %s", line)
			continue
		}
		patterns = slices.Delete(patterns, i, i+1)
	}
	if len(patterns) > 0 {
		s.t.Errorf("lines are missing: %s", strings.Join(patterns, "; "))
	}
	s.lines = nil
}

// A database can fail the regular calls of all parts.
type database struct {
	*memtest.Store
	down       atomic.Bool
	noMinutes  atomic.Bool // the table of the statistics is missing
	nextStart  chan step   // runs before the worker records the start of an effect
	takesLanes atomic.Bool // once
}

func (d *database) Paused(ctx context.Context, consumer string) (yekbar.Actor, bool, error) {
	if d.down.Load() {
		return yekbar.Actor{}, false, yekbar.ErrUnavailable
	}
	return d.Store.Paused(ctx, consumer)
}

func (d *database) MinuteClock(ctx context.Context) (time.Time, error) {
	if d.down.Load() {
		return time.Time{}, yekbar.ErrUnavailable
	}
	if d.noMinutes.Load() {
		return time.Time{}, yekbar.ErrSchema
	}
	return d.Store.MinuteClock(ctx)
}

func (d *database) Start(ctx context.Context, consumer, id string, within time.Duration) (storage.Attempts, error) {
	if err := runNext(ctx, d.nextStart); err != nil {
		return storage.Attempts{}, err
	}
	return d.Store.Start(ctx, consumer, id, within)
}

func (d *database) OutboxQueue() outboxtable.Queue { return queue{d.Store.OutboxQueue(), d} }

type queue struct {
	outboxtable.Queue
	of *database
}

func (q queue) Lease(ctx context.Context, relay string, release []int, d time.Duration) (outboxtable.Leases, error) {
	if q.of.takesLanes.Swap(false) {
		return outboxtable.Leases{}, nil
	}
	if q.of.down.Load() {
		return outboxtable.Leases{}, yekbar.ErrUnavailable
	}
	return q.Queue.Lease(ctx, relay, release, d)
}
