package worker_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/worker"
)

func TestPrefetchGrowsWhileHandlersAreFast(t *testing.T) {
	for name, c := range map[string]struct {
		handler  time.Duration
		caps     func(*broker.Capabilities)
		wantHeld int
	}{
		"fast handlers":            {handler: time.Millisecond, wantHeld: 256},
		"handlers of 20 ms":        {handler: 20 * time.Millisecond, wantHeld: 40},
		"slow handlers":            {handler: time.Second, wantHeld: 8},
		"a delivery limit":         {time.Millisecond, func(c *broker.Capabilities) { c.MaxAttempts = 20 }, 8},
		"leases that can't extend": {time.Millisecond, func(c *broker.Capabilities) { c.Extendable = false }, 8},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				caps := membroker.Typical()
				if c.caps != nil {
					c.caps(&caps)
				}
				b := membroker.New(membroker.Config{Capabilities: caps})
				publish(t, b, messages(1000)...)
				p := &fakeConsumer{process: func(context.Context, *yekbar.Message) error { sleep(c.handler); return nil }}
				_, stop := startWorker(t, b.Source(topic), p, worker.Config{Concurrency: 4})
				if caps.MaxAttempts > 0 {
					runFor(500 * time.Millisecond) // handlers wait for messages near the limit first
				}
				runFor(500 * c.handler)
				if got := b.Counts(topic); got.Acked != 1000 || got.MostHeld != c.wantHeld {
					t.Errorf("the broker's counts are %+v, want %d held at most", got, c.wantHeld)
				}
				if err := stop(); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// When handlers become slow, the worker leaves the backlog to other processes again.
func TestPrefetchShrinksWhenHandlersBecomeSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, messages(2000)...)
		var calls atomic.Int64
		p := &fakeConsumer{process: func(context.Context, *yekbar.Message) error {
			sleep(time.Millisecond)
			if calls.Add(1) > 1000 {
				sleep(time.Second)
			}
			return nil
		}}
		_, stop := startWorker(t, b.Source(topic), p, worker.Config{Concurrency: 4})
		runFor(70 * time.Second)
		if got := b.Counts(topic); got.MostHeld != 256 || got.Held > 8 {
			t.Errorf("the broker's counts are %+v, want 256 held at most, and 8 now", got)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}
