package worker_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A hangingNacks source takes a minute for each Nack, and then calls ends.
type hangingNacks struct {
	broker.Source
	ends func()
}

func (hangingNacks) Unwrap() any { return nil }

func (s hangingNacks) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := s.Source.Receive(ctx, limit)
	for i, d := range ds {
		ds[i] = hangingNack{d, s.ends}
	}
	return ds, err
}

type hangingNack struct {
	broker.Delivery
	ends func()
}

func (d hangingNack) Nack(context.Context, time.Duration) error {
	sleep(time.Minute)
	d.ends()
	return nil
}

// Run has given up on handlers. They return at the moment when its last Nack ends, and
// their messages need a Nack too.
func TestStuckHandlersReturnAsRunEnds(t *testing.T) {
	for range 200 {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, nil)
			publish(t, l.broker, messages(8)...)
			stuck, release := context.WithCancel(t.Context())
			consumer, err := yekbar.NewConsumer("inventory", l.store, func(ctx context.Context, _ *memstore.Tx, m *yekbar.Message) error {
				<-ctx.Done()
				if m.ID != "m-1" {
					<-stuck.Done()
				}
				return ctx.Err()
			}, yekbar.Config{})
			if err != nil {
				t.Fatal(err)
			}
			w, err := worker.New(hangingNacks{l.broker.Source(topic), release}, consumer, worker.Config{Concurrency: 8, Batch: 1, Grace: time.Second, Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := w.Run(ctx); err == nil || !strings.Contains(err.Error(), "ignores its context") || stuck.Err() == nil {
				t.Errorf("Run returned %v, want an error about the handlers, after the last Nack", err)
			}
			runFor(2 * time.Minute)
			if c := l.broker.Counts(topic); c.Waiting != 8 {
				t.Errorf("the broker's counts are %+v, want all messages back", c)
			}
		})
	}
}
