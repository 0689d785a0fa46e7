package effect_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/worker"
)

// counting is a store that counts what a worker writes about its effects.
type counting struct {
	*memtest.Store
	leased, started, begun    atomic.Int64
	clearedInTx, clearedApart atomic.Int64 // calls of ClearAttempts of a session, and of the store
	down                      atomic.Bool  // no start can be recorded
}

func (s *counting) TakeDue(ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
	due, err := s.Store.TakeDue(ctx, consumer, limit, lease)
	s.leased.Add(int64(len(due)))
	return due, err
}

func (s *counting) Start(ctx context.Context, consumer, id string, within time.Duration) (storage.Attempts, error) {
	if s.down.Load() {
		return storage.Attempts{}, yekbar.ErrUnavailable
	}
	if strings.HasPrefix(id, "o") { // a worker that begins tries the table with another ID
		s.started.Add(1)
	}
	return s.Store.Start(ctx, consumer, id, within)
}

func (s *counting) BeginCall(ctx context.Context, consumer, id string, version yekbar.Version, repeat time.Duration) (storage.EffectCalls, bool, error) {
	s.begun.Add(1)
	return s.Store.BeginCall(ctx, consumer, id, version, repeat)
}

func (s *counting) ClearAttempts(ctx context.Context, consumer, id string) error {
	s.clearedApart.Add(1)
	return s.Store.ClearAttempts(ctx, consumer, id)
}

func (s *counting) Bind(tx tx) (yekbar.Session, error) {
	session, err := storage.Bind(s.Store, tx)
	return countingSession{session, s}, err
}

type countingSession struct {
	storage.Session
	counts *counting
}

func (s countingSession) ClearAttempts(ctx context.Context, consumer, id string) error {
	s.counts.clearedInTx.Add(1)
	return s.Session.ClearAttempts(ctx, consumer, id)
}

// A backlog has many planned effects, and a worker with four places. Its first four calls
// take the time first, and the others twenty seconds.
type backlog struct {
	lab
	counts *counting
	ids    []string
	calls  atomic.Int64
	effect *effect.Effect[tx]
	stop   func()
}

const places = 4

func newBacklog(t *testing.T, first time.Duration, c worker.Config) *backlog {
	b := &backlog{lab: newLab(t)}
	b.counts = &counting{Store: b.store}
	var err error
	b.effect, err = effect.New(name, b.counts, func(ctx context.Context, _ *effect.Call) ([]byte, error) {
		takes := 20 * time.Second // of a timeout of 30 s, so a wait must not count
		if b.calls.Add(1) <= places {
			takes = first
		}
		wait.For(ctx, takes)
		return nil, ctx.Err()
	}, nil, effect.Config{})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 5 * places {
		b.ids = append(b.ids, fmt.Sprint("o", i))
		b.plan(b.effect, order(b.ids[i]))
	}
	b.stop = b.start(c)
	b.pass(first + time.Second)
	return b
}

// start starts a worker, and returns a function that stops it.
func (b *backlog) start(c worker.Config) (stop func()) {
	c.Concurrency, c.MaxAttempts, c.Logger = places, 1, slog.New(slog.DiscardHandler)
	w, err := b.effect.Worker(c)
	if err != nil {
		b.Fatal(err)
	}
	ctx, cancel := context.WithCancel(b.Context())
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	return func() {
		cancel()
		if <-ended != nil {
			b.Error("the worker ended with an error")
		}
	}
}

func (b *backlog) pass(d time.Duration) {
	wait.For(b.Context(), d)
	synctest.Wait()
}

func (b *backlog) wantEachCalledOnce() {
	b.Helper()
	for _, id := range b.ids {
		b.wantState(id, yekbar.StateApplied, "")
	}
	if n := int(b.calls.Load()); n != len(b.ids) {
		b.Errorf("%d effects made %d calls", len(b.ids), n)
	}
}

// An effect that waits for its place has only a lease. So a crash makes it neither unclear
// nor a suspect.
func TestEffectsAreTakenAhead(t *testing.T) {
	for name, c := range map[string]struct {
		first   time.Duration
		config  worker.Config
		waiting int64
	}{
		"after quick calls":            {50 * time.Millisecond, worker.Config{}, places},
		"not after slow calls":         {2 * time.Second, worker.Config{}, 0},
		"not with a lease for one try": {50 * time.Millisecond, worker.Config{StartTimeout: time.Minute}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBacklog(t, c.first, c.config)
				defer b.stop()
				s := b.counts
				if calls, started, begun := b.calls.Load(), s.started.Load(), s.begun.Load(); calls != 2*places || started != calls || begun != calls {
					t.Errorf("%d calls were made, %d starts and %d calls recorded; want %d of each", calls, started, begun, 2*places)
				}
				if got := s.leased.Load() - 2*places; got != c.waiting {
					t.Errorf("%d effects wait in the worker, want %d", got, c.waiting)
				}
				b.pass(2 * time.Minute)
				b.wantEachCalledOnce()
				if inTx, apart := int(s.clearedInTx.Load()), s.clearedApart.Load(); inTx != len(b.ids) || apart != 0 {
					t.Errorf("attempts were cleared %d times in the effect's transaction, and %d times apart; want %d and 0", inTx, apart, len(b.ids))
				}
			})
		})
	}
}

func TestAStoppingWorkerPutsWaitingEffectsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBacklog(t, 0, worker.Config{})
		b.stop()
		if got := b.calls.Load(); got != 2*places {
			t.Errorf("%d calls were made, want only the %d that had begun", got, 2*places)
		}
		defer b.start(worker.Config{})()
		b.pass(70 * time.Second) // less than a lease
		b.wantEachCalledOnce()
	})
}

// The leases of waiting effects end during a pause, and another worker takes them too.
func TestWaitingEffectsOutlastAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBacklog(t, 0, worker.Config{})
		defer b.stop()
		if err := b.store.SetPaused(t.Context(), name, true, person); err != nil {
			t.Fatal(err)
		}
		b.pass(5 * time.Minute)
		if b.calls.Load() != 2*places {
			t.Errorf("%d calls were made, want only the %d from before the pause", b.calls.Load(), 2*places)
		}
		if err := b.store.SetPaused(t.Context(), name, false, person); err != nil {
			t.Fatal(err)
		}
		defer b.start(worker.Config{})()
		b.pass(2 * time.Minute)
		b.wantEachCalledOnce()
	})
}

// An outage costs the waiting effects no attempt, although it outlasts their leases.
func TestWaitingEffectsOutlastAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBacklog(t, 0, worker.Config{})
		defer b.stop()
		b.counts.down.Store(true)
		defer b.start(worker.Config{})()
		b.pass(5 * time.Minute)
		if b.calls.Load() != 2*places {
			t.Errorf("%d calls were made, want only the %d from before the outage", b.calls.Load(), 2*places)
		}
		b.counts.down.Store(false)
		b.pass(5 * time.Minute)
		b.wantEachCalledOnce()
		if got := int(b.counts.started.Load()); got > 3*len(b.ids) {
			t.Errorf("%d effects were started %d times: a worker doesn't wait for the other one", len(b.ids), got)
		}
	})
}

// Stuck calls take all places. Only they become unclear, not the effects that wait.
func TestWaitingEffectsOutlastStuckCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, release := &backlog{lab: newLab(t)}, make(chan struct{})
		b.effect = b.lab.effect(func(_ context.Context, c *effect.Call) ([]byte, error) {
			if strings.HasPrefix(c.ID, "stuck") {
				<-release
				return nil, errTimeout
			}
			b.calls.Add(1)
			return nil, nil
		}, nil, effect.Config{})
		for _, kind := range []string{"first", "stuck", "waiting"} {
			for i := range places {
				id := fmt.Sprint(kind, i)
				b.plan(b.effect, order(id))
				if kind != "stuck" {
					b.ids = append(b.ids, id)
				}
				b.pass(time.Millisecond)
			}
		}
		defer b.start(worker.Config{})()
		defer close(release)
		b.pass(time.Minute)
		b.wantEachCalledOnce()
		for i := range places {
			b.wantState(fmt.Sprint("stuck", i), yekbar.StateDead, yekbar.ReasonUnknown)
		}
	})
}

// Two workers take effects ahead, and one of them is replaced again and again. An effect
// that it puts back is still the first of its key.
func TestWaitingEffectsKeepTheOrderOfTheirKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys, each = 5 * places, 5
		b, mu, events := &backlog{lab: newLab(t)}, sync.Mutex{}, map[string][]string{}
		note := func(c *effect.Call) {
			mu.Lock()
			defer mu.Unlock()
			events[c.OrderingKey] = append(events[c.OrderingKey], c.ID)
		}
		b.effect = b.lab.effect(func(ctx context.Context, c *effect.Call) ([]byte, error) {
			note(c)
			defer note(c)
			b.calls.Add(1)
			wait.For(ctx, 100*time.Millisecond)
			return nil, nil
		}, nil, effect.Config{})
		want := map[string][]string{}
		for i := range keys * each {
			m := &yekbar.Message{ID: fmt.Sprint("o", i), OrderingKey: fmt.Sprint("k", i/each)}
			b.plan(b.effect, m)
			b.ids, want[m.OrderingKey] = append(b.ids, m.ID), append(want[m.OrderingKey], m.ID, m.ID)
		}
		stop := b.start(worker.Config{})
		for range 4 {
			stopOther := b.start(worker.Config{})
			b.pass(250 * time.Millisecond)
			stopOther()
		}
		b.pass(time.Minute)
		stop()
		b.wantEachCalledOnce()
		for key, want := range want {
			if !slices.Equal(events[key], want) {
				t.Errorf("the calls of key %s began and ended as %v, want %v", key, events[key], want)
			}
		}
	})
}
