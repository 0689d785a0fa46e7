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
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// TestDatabaseOutageCostsNoDelivery has a broker with a delivery limit.
func TestDatabaseOutageCostsNoDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := limitedLab(t, 20, false).broker
		publish(t, b, messages(200)...)
		var down atomic.Bool
		down.Store(true)
		var tries atomic.Int64
		p := &fakeConsumer{process: func(context.Context, *yekbar.Message) error {
			tries.Add(1)
			if down.Load() {
				return fmt.Errorf("%w: connection refused", yekbar.ErrUnavailable)
			}
			return nil
		}}
		w, stop := startWorker(t, b.Source(topic), p, worker.Config{Concurrency: 4, Prefetch: 8})
		runFor(time.Hour)
		if c := b.Counts(topic); c.Deliveries != 8 || c.Held != 8 {
			t.Errorf("during an outage of an hour, the broker's counts are %+v, want 8 deliveries, all held", c)
		}
		if n := tries.Load(); n > 4+1100 {
			t.Errorf("messages were tried %d times in an hour, want about one every 4 s", n)
		}
		down.Store(false)
		runFor(6 * time.Second)
		if c := b.Counts(topic); c.Acked != 200 || c.Deliveries != 200 {
			t.Errorf("after the outage, the broker's counts are %+v, want 200 deliveries, all acknowledged", c)
		}
		if s := w.Stats(); s.Failed != 0 || s.GivenBack != 0 {
			t.Errorf("the worker's stats are %+v", s)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

func TestOutages(t *testing.T) {
	prove(t, []guarantee{
		{"60 probes of an unavailable database cost no delivery", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			ms := messages(100)
			// The twin's outage looks like a failure of each message.
			var down atomic.Bool
			p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				if down.Load() && twin {
					return errors.New("connection refused")
				}
				return apply(tx, m)
			}, yekbar.Config{Retry: yekbar.Backoff{Tries: 1}}, worker.Config{Concurrency: 4, Prefetch: 8, MaxAttempts: 3})
			down.Store(true)
			runFor(time.Second)
			p.db.down.Store(!twin)
			publish(t, l.broker, ms...)
			runFor(20 * time.Minute)
			probes := p.db.attempts.Load()
			during := l.broker.Counts(topic)
			unhealthy := p.w.Health()
			p.db.down.Store(false)
			down.Store(false)
			runFor(time.Minute)
			if err := p.stop(); err != nil {
				return err
			}
			if probes < 60 || during.Deliveries > 8 || during.Acked > 0 {
				return fmt.Errorf("after %d probes, the broker's counts were %+v", probes, during)
			}
			if unhealthy == nil || p.w.Health() != nil {
				return fmt.Errorf("Health returned %v during the outage and %v after it", unhealthy, p.w.Health()) //nolint:errorlint // the errors are shown, not wrapped
			}
			if held := heldMessages(t, l.store); len(held) > 0 {
				return fmt.Errorf("the database holds %v", held)
			}
			return l.appliedOnce(ids(ms)...)
		}},
		{"Health reports the end of a broker outage before the next message arrives", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			consumer, err := yekbar.NewConsumer("inventory", l.store, doNothing, yekbar.Config{})
			if err != nil {
				return err
			}
			source := l.broker.Source(topic)
			if twin {
				source = timeoutIsOutage{source}
			}
			w, stop := startWorker(t, source, consumer, worker.Config{})
			runFor(time.Second)
			l.broker.SetOutage(true)
			runFor(time.Minute)
			unhealthy := w.Health()
			l.broker.SetOutage(false)
			runFor(time.Minute)
			after := w.Health()
			if err := stop(); err != nil {
				return err
			}
			if !errors.Is(unhealthy, broker.ErrOutage) || after != nil {
				return fmt.Errorf("Health returned %v during the outage and %v a minute after it", unhealthy, after) //nolint:errorlint // the errors are shown, not wrapped
			}
			return nil
		}},
		{"12 broker outages during a long handler cost no attempt", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(1)...)
			consumer, err := yekbar.NewConsumer("inventory", l.store, func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				select {
				case <-time.After(5 * time.Minute):
					return apply(tx, m)
				case <-ctx.Done():
					return ctx.Err()
				}
			}, yekbar.Config{Timeout: 10 * time.Minute})
			if err != nil {
				return err
			}
			_, stop := startWorker(t, &misreportingSource{l.broker.Source(topic), twin}, consumer, worker.Config{})
			for range 12 {
				runFor(3 * time.Minute)
				l.broker.SetOutage(true)
				runFor(time.Minute)
				l.broker.SetOutage(false)
			}
			runFor(30 * time.Minute)
			return errors.Join(stop(), l.appliedOnce("m-1"))
		}},
		{"leases that are lost while the broker is available cost attempts", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(1)...)
			p := l.start(untilCancelled, yekbar.Config{Timeout: time.Hour}, worker.Config{MaxAttempts: 3})
			for range 5 {
				runFor(3 * time.Minute)
				if !twin {
					l.broker.LoseLeases(topic)
				}
			}
			if held := heldMessages(t, l.store); len(held) != 1 || held[0].Reason != yekbar.ReasonAttempts {
				return errors.Join(fmt.Errorf("the database holds %v", held), p.stop())
			}
			return p.stop()
		}},
	})
}

// timeoutIsOutage is a source that reports an outage if no message arrives in time.
type timeoutIsOutage struct{ broker.Source }

func (timeoutIsOutage) Unwrap() any { return nil }

func (s timeoutIsOutage) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := s.Source.Receive(ctx, limit)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%w: no message arrived", broker.ErrOutage)
	}
	return ds, err
}

// If misreports is set, a misreportingSource reports lost leases instead of an
// outage.
type misreportingSource struct {
	broker.Source
	misreports bool
}

func (*misreportingSource) Unwrap() any { return nil }

func (s *misreportingSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := s.Source.Receive(ctx, limit)
	for i, d := range ds {
		ds[i] = &misreportingDelivery{d, s.misreports}
	}
	return ds, err
}

type misreportingDelivery struct {
	broker.Delivery
	misreports bool
}

func (d *misreportingDelivery) Extend(ctx context.Context) error {
	err := d.Delivery.Extend(ctx)
	if err != nil && d.misreports {
		return broker.ErrLost
	}
	return err
}
