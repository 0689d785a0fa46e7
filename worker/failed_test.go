package worker_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func TestFailureIsRetriedWithGrowingDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, messages(1)...)
		var at []time.Time
		p := &fakeConsumer{process: func(context.Context, *yekbar.Message) error {
			if at = append(at, time.Now()); len(at) < 5 {
				return errors.New("not today")
			}
			return nil
		}}
		w, stop := startWorker(t, b.Source(topic), p, worker.Config{})
		runFor(time.Hour)
		if len(at) != 5 {
			t.Fatalf("the message was processed %d times, want 5", len(at))
		}
		for i, longest := 1, time.Second; i < 5; i, longest = i+1, 2*longest {
			if d := at[i].Sub(at[i-1]); d < longest/2 || d > longest {
				t.Errorf("pause %d is %v, want %v to %v", i, d, longest/2, longest)
			}
		}
		if s := w.Stats(); s.Failed != 4 || s.GivenBack != 0 || s.Acked != 1 {
			t.Errorf("the worker's stats are %+v", s)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

func TestRetryAfterIsHonoured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, messages(1)...)
		var at []time.Time
		p := &fakeConsumer{process: func(context.Context, *yekbar.Message) error {
			if at = append(at, time.Now()); len(at) == 1 {
				return yekbar.RetryAfter(errors.New("at noon"), 7*time.Minute)
			}
			return nil
		}}
		_, stop := startWorker(t, b.Source(topic), p, worker.Config{})
		runFor(time.Hour)
		if len(at) != 2 || at[1].Sub(at[0]) != 7*time.Minute {
			t.Errorf("the message was processed at %v, want twice, with 7 minutes between", at)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

func TestRetriesPauseWithoutBrokerDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caps := membroker.Typical()
		caps.NackDelay, caps.Counts = false, false
		b := membroker.New(membroker.Config{Capabilities: caps})
		publish(t, b, messages(1)...)

		// The message can neither be parked nor die, so only the worker's own pause slows it down.
		store := &failingHold{Store: memtest.New(), err: errors.New("INSERT command denied")}
		p := &fakeConsumer{store: store, process: func(context.Context, *yekbar.Message) error { return errors.New("failed") }}
		_, stop := startWorker(t, b.Source(topic), p, worker.Config{MaxAttempts: 1000})
		runFor(time.Minute)
		if n := p.callCount("m-1"); n > 130 {
			t.Errorf("the message was tried %d times in a minute, want at most 130", n)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

// TestLateStartCostsNoAttempt lets a message wait so long in the worker that its
// lease ends while its handler runs. The lease can't be extended.
func TestLateStartCostsNoAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, func(c *broker.Capabilities) { c.Lease, c.Extendable = 6*time.Second, false })
		publish(t, l.broker, messages(2)...)
		p := l.start(func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			select {
			case <-time.After(4 * time.Second):
				return apply(tx, m)
			case <-ctx.Done():
				return ctx.Err()
			}
		}, yekbar.Config{Timeout: 5 * time.Second}, worker.Config{Concurrency: 1, Prefetch: 2, MaxAttempts: 1})
		runFor(2 * time.Minute)
		if err := errors.Join(p.stop(), l.appliedOnce("m-1", "m-2")); err != nil {
			t.Error(err)
		}
		if held := heldMessages(t, l.store); len(held) > 0 {
			t.Errorf("the database holds %v", held)
		}
		if a, err := l.store.AddFailure(t.Context(), "inventory", "m-2", "x"); err != nil || a.Failed != 1 {
			t.Errorf("AddFailure returned %+v, %v; want the first attempt of the message", a, err)
		}
	})
}

// TestAttempts checks what the worker and the broker count.
func TestAttempts(t *testing.T) {
	prove(t, []guarantee{
		{"an attempt whose lease is lost is counted", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(1)...)
			c := worker.Config{MaxAttempts: 4}
			if twin {
				c.MaxAttempts = 100
			}
			p := l.start(untilCancelled, yekbar.Config{Timeout: time.Hour}, c)
			for range 6 {
				runFor(time.Minute)
				l.broker.LoseLeases(topic)
			}
			runFor(time.Minute)
			held := heldMessages(t, l.store)
			if len(held) != 1 || held[0].Reason != yekbar.ReasonAttempts || held[0].Attempts != 4 {
				return fmt.Errorf("the database holds %v", held)
			}
			return p.stop()
		}},
		{"messages wait for short retries in the worker, so the broker counts one delivery", func(t *testing.T, twin bool) error {
			l := newLab(t, func(c *broker.Capabilities) { c.MaxAttempts = 20 })
			publish(t, l.broker, messages(1)...)
			tries := 0
			p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				tries++
				if tries < 9 || twin {
					return errors.New("not yet")
				}
				return apply(tx, m)
			}, yekbar.Config{}, worker.Config{})
			runFor(time.Hour)
			if c := l.broker.Counts(topic); c.Deliveries != 1 || c.Acked != 1 {
				return fmt.Errorf("the broker's counts are %+v", c)
			}
			return errors.Join(p.stop(), l.appliedOnce("m-1"))
		}},
	})
}

// TestStaysBelowTheBrokersDeliveryLimit has a broker that gives up after 20
// deliveries, and messages that often can't be handled for reasons that are not
// their own. The twin's worker doesn't know the limit.
func TestStaysBelowTheBrokersDeliveryLimit(t *testing.T) {
	limited := func(t *testing.T, twin bool) *lab {
		l := newLab(t, func(c *broker.Capabilities) { c.MaxAttempts = 20 })
		l.hideLimit = twin
		return l
	}
	prove(t, []guarantee{
		{"a store that can't hold the message", func(t *testing.T, twin bool) error {
			l := limited(t, twin)
			store := &failingHold{Store: l.store, err: errors.New("too large")}
			ms := messages(30)
			publish(t, l.broker, ms...)
			consumer, err := yekbar.NewConsumer("inventory", store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				return yekbar.Permanent(errors.New("no such article"))
			}, yekbar.Config{})
			if err != nil {
				return err
			}
			_, stop := startWorker(t, &killableSource{Source: l.broker.Source(topic), killed: new(atomic.Bool), hideLimit: twin}, consumer, worker.Config{Concurrency: 4, Prefetch: 8, FailureLimit: -1})
			runFor(3 * time.Hour)
			store.setError(nil)
			runFor(time.Hour)
			if held := heldMessages(t, l.store); len(held) != len(ms) {
				return errors.Join(fmt.Errorf("the database holds %v", held), stop())
			}
			return stop()
		}},
	})
}

// A message that waits for another process stays in its worker, so it uses up no deliveries.
func TestWaitingForAnotherProcessUsesNoDeliveries(t *testing.T) {
	limited := func(c *broker.Capabilities) { c.MaxAttempts = 20 }

	onBroker(t, "killed processes whose start is still recorded", limited, func(l *lab) {
		l.hideLimit = true
		l.hidePlaces = true
		ms := l.send("m", 1)
		yc := yekbar.Config{Timeout: time.Minute}
		for range 3 {
			p := l.start(untilCancelled, yc, worker.Config{})
			runFor(10 * time.Second)
			p.kill()
			runFor(time.Minute)
		}

		l.start(applyAll, yc, worker.Config{})
		l.within(10*time.Minute, ms)
	})

	onBroker(t, "another copy in a handler that ignores its context", limited, func(l *lab) {
		l.hideLimit = true
		ms := l.send("m", 1)
		var began atomic.Bool
		stuck := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			if !began.Swap(true) {
				sleep(5 * time.Minute)
			}
			return apply(tx, m)
		}

		l.run(stuck)
		l.run(stuck)
		l.within(10*time.Minute, ms)
	})
}
