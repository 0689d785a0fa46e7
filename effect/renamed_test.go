package effect_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/worker"
)

// An effect often has the ID of the message that planned it. To neither worker is that a sign
// of a new name, whichever starts first.
func TestAnEffectMayHaveTheIDOfItsOrder(t *testing.T) {
	for _, first := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			l, b := newLab(t), membroker.New(membroker.Config{Topics: []string{"orders"}, Capabilities: membroker.Typical()})
			var log strings.Builder
			config := worker.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}
			e := l.effect(new(bank).charge, nil, effect.Config{})
			orders, err := yekbar.NewConsumer("orders", l.store, func(ctx context.Context, tx tx, m *yekbar.Message) error {
				return e.Plan(ctx, tx, m)
			}, yekbar.Config{})
			if err != nil {
				t.Fatal(err)
			}
			ofOrders, err := worker.New(b.Source("orders"), orders, config)
			if err != nil {
				t.Fatal(err)
			}
			ofEffect, err := e.Worker(config)
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			workers, ended := []*worker.Worker{ofOrders, ofEffect}, make(chan error)
			for _, w := range []*worker.Worker{workers[first], workers[1-first]} {
				go func() { ended <- w.Run(ctx) }()
				synctest.Wait()
			}
			for range 2 {
				if err := b.Publisher().Publish(ctx, []*yekbar.Message{{ID: "o1", Topic: "orders"}}); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Minute) //nolint:forbidigo // virtual time
			}
			cancel()
			for range workers {
				if err := <-ended; err != nil {
					t.Error(err)
				}
			}
			l.wantState("o1", yekbar.StateApplied, "")
			if strings.Contains(log.String(), "FormerNames") {
				t.Errorf("the log has a false warning:\n%s", &log)
			}
		})
	}
}
