package worker_test

import (
	"context"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// readings counts how often each function of a Config has read a message.
type readings struct {
	mu     sync.Mutex
	counts map[string]int
}

func (r *readings) of(name string, field yekbar.Field) yekbar.Field {
	return func(m *yekbar.Message) (string, error) {
		r.mu.Lock()
		defer r.mu.Unlock()

		r.counts[name]++
		return field(m)
	}
}

// A copyingProcessor passes a copy of each message on, so the consumer has to read it again.
type copyingProcessor struct{ worker.Processor }

func (p copyingProcessor) Process(ctx context.Context, m *yekbar.Message) (yekbar.Result, error) {
	return p.Processor.Process(ctx, new(*m))
}

func TestAWorkerReadsEachMessageOnce(t *testing.T) {
	for name, c := range map[string]struct {
		wrap func(worker.Processor) worker.Processor
		want int
	}{
		"the consumer":          {func(p worker.Processor) worker.Processor { return p }, 1},
		"a wrapper that copies": {func(p worker.Processor) worker.Processor { return copyingProcessor{p} }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &readings{counts: map[string]int{}}
				consumer := must.Get(yekbar.NewConsumer("inventory", memtest.New(), applyAll, yekbar.Config{
					ID:          r.of("ID", yekbar.FromJSON("id")).ID,
					Type:        r.of("Type", yekbar.FromJSON("type")),
					OrderingKey: r.of("OrderingKey", yekbar.FromJSON("key")),
				}))

				b := newBroker(t, &yekbar.Message{Payload: []byte(`{"id": "1", "type": "good", "key": "a"}`)})
				w, stop := startWorker(t, b.Source(topic), c.wrap(consumer), worker.Config{SingleProcess: true})
				runFor(time.Second)
				must.Succeed(t, stop())

				want := map[string]int{"ID": c.want, "Type": c.want, "OrderingKey": c.want}
				if got := r.counts; w.Stats().Applied != 1 || !maps.Equal(got, want) {
					t.Errorf("%d messages are applied after the readings %v, want one after %v", w.Stats().Applied, got, want)
				}
			})
		})
	}
}

// A handler may pass its context to another consumer. That one is no part of the worker's attempt.
func TestAConsumerInAHandlerHasNoWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var innerIsLast, outerIsLast bool
		inner := must.Get(yekbar.NewConsumer("audit", memtest.New(), func(ctx context.Context, _ *memstore.Tx, m *yekbar.Message) error {
			_, innerIsLast = yekbar.AttemptOf(ctx, m)
			return nil
		}, yekbar.Config{}))
		outer := must.Get(yekbar.NewConsumer("inventory", memtest.New(), func(ctx context.Context, _ *memstore.Tx, m *yekbar.Message) error {
			_, outerIsLast = yekbar.AttemptOf(ctx, m)
			_, err := inner.Process(yekbar.Outside(ctx), m)
			return err
		}, yekbar.Config{}))

		w, stop := startWorker(t, newBroker(t, messages(1)...).Source(topic), outer, worker.Config{MaxAttempts: 1})
		runFor(time.Second)
		must.Succeed(t, stop())

		if w.Stats().Applied != 1 || !outerIsLast || innerIsLast {
			t.Errorf("applied: %d; last attempt of the worker's consumer: %v, of the inner one: %v", w.Stats().Applied, outerIsLast, innerIsLast)
		}
	})
}
