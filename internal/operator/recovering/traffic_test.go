package recovering_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// beside runs f until stop is called.
func (s *till) beside(f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(s.Context())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// finishInTraffic finishes while an order comes every second. No call may be made twice.
func (s *till) finishInTraffic() (result string) {
	s.Helper()
	s.options.Wait = 5 * time.Minute
	stop := s.beside(func(ctx context.Context) {
		for wait.For(ctx, time.Second) {
			s.addToOutbox(s.nextOrder())
		}
	})
	r, err := s.finish()
	stop()
	must.Succeed(s, err)
	s.wantExact(r.Unknown["charge"])
	return s.ok(r, nil)
}

// taking returns a first step of the handler that only takes time.
func taking(d time.Duration) firstStep {
	return func(ctx context.Context, _ *memstore.Tx, _ *yekbar.Message) (bool, error) {
		wait.For(ctx, d)
		return false, nil
	}
}

func TestRecoverFinishesInTraffic(t *testing.T) {
	begin := func(s *till, first firstStep) {
		s.id = generatedID
		s.lose()
		s.ok(s.begin())
		s.first = first
		s.start()
	}
	withTill(t, "the broker is never empty", func(s *till) {
		begin(s, taking(1500*time.Millisecond))
		s.finishInTraffic()
	})
	withTill(t, "some message is always parked", func(s *till) {
		var tried sync.Map
		begin(s, func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) (bool, error) {
			if _, again := tried.LoadOrStore(m.ID, true); again {
				return false, nil
			}
			return false, yekbar.RetryAfter(errKilled, 10*time.Second)
		})
		s.finishInTraffic()
	})
	withTill(t, "a lost order passes the outbox five times", func(s *till) {
		begin(s, func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) (bool, error) {
			wait.For(ctx, 1500*time.Millisecond)
			if string(m.Payload) != "c4" || m.ID == "c4+++++" {
				return false, nil
			}
			return true, s.box.Add(ctx, tx, &yekbar.Message{ID: m.ID + "+", Topic: "orders", Payload: m.Payload})
		})
		s.says(s.finishInTraffic(), "through 11 steps")
	})
}

// An unstampedSource tells neither its backlog nor the age of its messages, like that of RabbitMQ.
type unstampedSource struct{ broker.Source }

// Unwrap hides the other abilities on purpose.
func (unstampedSource) Unwrap() any { return nil }

func (s unstampedSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := s.Source.Receive(ctx, limit)
	for i, d := range ds {
		ds[i] = struct{ broker.Delivery }{d}
	}
	return ds, err
}

func TestRecoverTellsTrafficFromAHiddenBacklog(t *testing.T) {
	for name, unstamped := range map[string]bool{"by the age": false, "by idle workers": true} {
		begin := func(s *till) {
			s.id, s.unstamped = generatedID, unstamped
			s.lose()
			s.options.Brokers[0].Source = struct{ broker.Source }{s.broker.Source("orders")}
			s.ok(s.begin())
			must.Succeed(s, s.broker.Source("orders").(broker.Positioner).Rewind(s.Context(), map[string]string{"orders": "2"}))
		}
		withTill(t, name+", traffic", func(s *till) {
			begin(s)
			s.start()
			s.finishInTraffic()
		})
		withTill(t, name+", backlog", func(s *till) {
			begin(s)
			s.order(500)
			s.first = taking(3 * time.Second)
			s.start()
			s.fails(s.finish, operate.ErrPartly, "still gets new calls")
		})
	}
}
