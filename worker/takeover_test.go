package worker_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// Four messages of one key wait for each other, and the fifth one overtakes them.
func TestAStopAfterATakeoverLeavesNoAppliedMessageWithTheBroker(t *testing.T) {
	const grace = 20 * time.Second
	for name, c := range map[string]struct {
		tookOver bool
		handler  time.Duration
		left     int
		stopsIn  time.Duration
	}{
		"it finishes them":                  {true, time.Second, 0, 5 * time.Second},
		"within the grace time":             {true, 9 * time.Second, 3, grace},
		"other consumers still stop sooner": {false, time.Second, 4, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := membroker.New(membroker.Config{Capabilities: broker.Capabilities{StableID: true, Order: broker.Total, AckInOrder: true, KeyAffinity: true}})
				config := worker.Config{Grace: grace, Order: worker.ByKey}
				if c.tookOver {
					config.TakesOver = "a move"
					publish(t, b, &yekbar.Message{ID: "old", Topic: topic})
					old := b.Source(topic)
					must.Succeed(t, must.Get(old.Receive(t.Context(), 1))[0].Ack(t.Context()))
					must.Succeed(t, old.Close(t.Context()))
				}
				for i, key := range []string{"a", "a", "a", "a", "b"} {
					publish(t, b, &yekbar.Message{ID: fmt.Sprint(i), Topic: topic, OrderingKey: key})
				}

				consumer := must.Get(yekbar.NewConsumer("inventory", memtest.New(), func(ctx context.Context, _ *memstore.Tx, _ *yekbar.Message) error {
					wait.For(ctx, c.handler)
					return ctx.Err()
				}, yekbar.Config{}))
				_, stop := startWorker(t, b.Source(topic), consumer, config)
				runFor(c.handler / 2)
				began := time.Now()
				must.Succeed(t, stop())

				if left, took := b.Counts(topic).Waiting, time.Since(began); left != c.left || took > c.stopsIn {
					t.Errorf("the stop took %v and left %d messages, want %v at most and %d", took, left, c.stopsIn, c.left)
				}
			})
		})
	}
}
