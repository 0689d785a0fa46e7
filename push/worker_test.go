package push_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/push"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A shop runs a worker in virtual time. A payload tells its handler what to do.
type shop struct {
	*worker.Worker
	store *memtest.Store
	stop  func() error

	mu      sync.Mutex
	failed  map[string]bool
	applied []string
}

func runShop(t *testing.T, source *push.Source, c worker.Config) *shop {
	s := &shop{store: memtest.New(), failed: map[string]bool{}}
	c.Logger = quiet
	s.Worker = must.Get(worker.New(source, must.Get(yekbar.NewConsumer("shop", s.store, s.handle, yekbar.Config{Retention: time.Hour, Logger: quiet})), c))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	s.stop = sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
	t.Cleanup(func() { _ = s.stop() })
	return s
}

func (s *shop) handle(ctx context.Context, _ *memstore.Tx, m *yekbar.Message) error {
	kind := string(m.Payload)
	if kind == "slow" {
		select {
		case <-time.After(5 * time.Second):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case kind == "invalid":
		return yekbar.Permanent(errors.New("invalid"))
	case kind == "bad", kind == "flaky" && !s.failed[m.ID]:
		s.failed[m.ID] = true
		return errors.New("not now")
	}
	s.applied = append(s.applied, m.ID)
	return nil
}

func (s *shop) order() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(s.applied, " ")
}

// held counts parked and dead messages by their reason.
func (s *shop) held() map[string]int {
	reasons := map[string]int{}
	for h, err := range s.store.Held(context.Background(), yekbar.HeldFilter{}) {
		reasons[must.Get(h, err).Reason]++
	}
	return reasons
}

func TestBadMessagesDontStallASerialCaller(t *testing.T) {
	for _, parkAfter := range []time.Duration{0, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			ended, began := make(chan struct{}), time.Now()
			client := &eventLog{atEnd: func() { close(ended) }}
			for i := range 100 {
				switch i % 10 {
				case 1:
					client.add(fmt.Sprint(i-1), "a conflict")
				case 2:
					client.add(fmt.Sprint(i), "bad")
				case 3:
					client.add("", "")
				default:
					client.add(fmt.Sprint(i), "")
				}
			}
			s := runShop(t, must.Get(newSource(client)), worker.Config{ParkAfter: parkAfter})
			<-ended
			t.Logf("ParkAfter %v: %v", parkAfter, time.Since(began))
			want(t, "stalled", time.Since(began) > time.Second, parkAfter > 0)
			want(t, "applied", s.Stats().Applied, 70)
			want(t, "held", s.held(), map[string]int{yekbar.ReasonConflict: 10, yekbar.ReasonDelayed: 10, yekbar.ReasonIdentity: 10})
		})
	}
}

func TestOrder(t *testing.T) {
	for _, c := range []struct {
		worker      worker.Config
		first, want string
	}{
		{worker.Config{Order: worker.Unordered}, "flaky", "a2 b1 a1"},
		{worker.Config{}, "flaky", "b1 a1 a2"},
		{worker.Config{Order: worker.ByKey, DeadKeys: worker.HoldKey}, "invalid", "b1"},
		{worker.Config{Order: worker.Strict}, "flaky", "a1 a2 b1"},
	} {
		synctest.Test(t, func(t *testing.T) {
			source := open(t, push.Config{Order: broker.Total, KeyAffinity: true})
			s := runShop(t, source, c.worker)
			for _, it := range []push.Item{item("a1", c.first), item("a2", ""), item("b1", "")} {
				it.Message.OrderingKey = it.Message.ID[:1]
				wantError(t, source.Handle(t.Context(), it), nil)
			}
			<-time.After(time.Minute)
			want(t, "the order", s.order(), c.want)
		})
	}
}

func TestEachMessageGetsItsDeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := open(t, push.Config{})
		s := runShop(t, source, worker.Config{})
		broken := func(place string) push.Item { return push.Item{Err: errors.New("broken"), Place: place} }
		for _, it := range []push.Item{
			item("", "x"), item("", "x"), broken("1"), broken("2"), broken("1"),
			item("a", ""), item("b", ""), item("a", "x"), item("b", "x"), item("a", "x"),
		} {
			wantError(t, source.Handle(t.Context(), it), nil)
		}
		for _, empty := range []push.Item{{}, broken("")} {
			wantText(t, source.Handle(t.Context(), empty), "set Message")
		}
		want(t, "held", s.held(), map[string]int{yekbar.ReasonIdentity: 2, yekbar.ReasonUndecodable: 2, yekbar.ReasonConflict: 2})
	})
}

func TestAMessageOlderThanTheClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := open(t, push.Config{})
		s := runShop(t, source, worker.Config{})
		stamped, dated := item("stamped", ""), item("dated", "")
		stamped.ReceivedAt, dated.Message.Time = time.Now(), time.Now()
		wantError(t, source.Handle(t.Context(), stamped), nil)
		<-time.After(2 * time.Hour)
		wantError(t, errors.Join(source.HandleAll(t.Context(), stamped, dated)...), nil)
		want(t, "held", s.held(), map[string]int{yekbar.ReasonBeyond: 2})
	})
}

func TestACallWaitsThroughAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := open(t, push.Config{})
		s := runShop(t, source, worker.Config{})
		<-s.Prepared()
		person := yekbar.Actor{Name: "Sara", Reason: "a test"}
		wantError(t, s.store.SetPaused(t.Context(), "shop", true, person), nil)
		<-time.After(time.Minute)
		results := begin(t.Context(), source, item("a", ""))
		<-time.After(time.Minute)
		want(t, "results during the pause", len(results), 0)
		wantError(t, s.store.SetPaused(t.Context(), "shop", false, person), nil)
		wantError(t, (<-results)[0], nil)
	})
}

func TestACancelledCallCancelsItsHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := open(t, push.Config{})
		s := runShop(t, source, worker.Config{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantError(t, source.Handle(ctx, item("a", "slow")), push.ErrAgain, context.DeadlineExceeded)
		wantError(t, source.Handle(ctx, item("b", "")), push.ErrAgain, context.DeadlineExceeded)
		<-time.After(time.Minute)
		want(t, "applied", s.order(), "")
	})
}

func TestShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := false
		source := open(t, push.Config{Loop: func(ctx context.Context, s *push.Source) error {
			s.Deliver(ctx, []push.Item{item("a", "slow"), item("b", ""), item("c", "")}, func(results []error) {
				<-time.After(7 * time.Second)
				late := begin(ctx, s, item("b", ""))
				want(t, "refusals while the client runs", len(late), 0)
				wantError(t, errors.Join(ctx.Err(), results[0]), nil)
				wantError(t, results[1], push.ErrAgain)
				wantError(t, results[2], push.ErrAgain)
			})
			<-ctx.Done()
			<-time.After(time.Second)
			ended = true
			return nil
		}})
		s := runShop(t, source, worker.Config{Concurrency: 1})
		<-time.After(time.Second)
		wantError(t, s.stop(), nil)
		want(t, "the loop has ended", ended, true)
		wantError(t, source.Handle(t.Context(), item("d", "")), push.ErrAgain, broker.ErrClosed)
	})
}

func TestALoopThatEndsIsStartedAgain(t *testing.T) {
	for health, end := range map[string]func() error{
		"no route":                 func() error { return errors.New("no route") },
		"before its context ended": func() error { return nil },
		"worker_test.go":           func() error { panic("oh") },
		"<nil>":                    func() error { return push.ErrAgain },
		"panic": func() error {
			runtime.Goexit()
			return nil
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var mended atomic.Bool
			s := runShop(t, open(t, push.Config{Loop: func(ctx context.Context, s *push.Source) error {
				if !mended.Load() {
					return end()
				}
				err := s.Handle(ctx, item("a", ""))
				<-ctx.Done()
				return err
			}}), worker.Config{})
			<-time.After(time.Minute)
			wantText(t, s.Health(), health)
			mended.Store(true)
			<-time.After(time.Minute)
			wantError(t, s.Health(), nil)
			want(t, "applied", s.order(), "a")
		})
	}
}

func TestAPermanentErrorOfTheLoopEndsTheWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refused := yekbar.Permanent(errors.New("no such subscription"))
		s := runShop(t, open(t, push.Config{Loop: func(context.Context, *push.Source) error { return refused }}), worker.Config{})
		<-time.After(time.Second)
		wantError(t, s.stop(), refused)
	})
}

func TestProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var up atomic.Bool
		source := open(t, push.Config{Probe: func(ctx context.Context) error {
			if !up.Load() {
				<-ctx.Done()
			}
			return ctx.Err()
		}})
		s := runShop(t, source, worker.Config{})
		for range 30 { // messages prove that the broker is there
			wantError(t, source.Handle(t.Context(), item("a", "")), nil)
			<-time.After(time.Second)
			wantError(t, s.Health(), nil)
		}
		<-time.After(15 * time.Second)
		wantText(t, s.Health(), "Config.Probe")
		up.Store(true)
		<-time.After(time.Minute)
		wantError(t, s.Health(), nil)
	})
}
