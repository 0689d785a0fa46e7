package worker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A polledStore counts the polls for parked messages.
type polledStore struct {
	*memtest.Store
	polls int
}

func (s *polledStore) TakeDue(ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
	s.polls++
	return s.Store.TakeDue(ctx, consumer, limit, lease)
}

// A stopping worker closes its queue a moment before it ends the poller. Users can't prolong
// that moment, so this test calls the poller itself.
func TestNothingIsLeasedForAClosedQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &polledStore{Store: memtest.New()}
		handler := func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }
		consumer := must.Get(yekbar.NewConsumer("stock", store, handler, yekbar.Config{}))
		source := membroker.New(membroker.Config{Capabilities: membroker.Typical()}).Source("orders")
		w := must.Get(New(source, consumer, Config{}))

		pollsInAMinute := func() int {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			store.polls = 0
			w.poll(ctx)
			return store.polls
		}

		if pollsInAMinute() == 0 {
			t.Fatal("with an open queue, the worker never polled for parked messages")
		}
		w.queue.close()
		if polls := pollsInAMinute(); polls != 0 {
			t.Errorf("with a closed queue, the worker polled %d times for parked messages, want never", polls)
		}
	})
}
