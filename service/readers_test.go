package service_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/worker"
)

func TestAConsumerThatIsAddedTwiceIsRefused(t *testing.T) {
	consume := func(l lab) { l.Consume("stock", l.broker.Source("orders"), nothing, yekbar.Config{}, worker.Config{}) }

	for name, add := range map[string]func(lab){
		"two sources of one queue": func(l lab) {
			consume(l)
			consume(l)
		},
		"one source": func(l lab) {
			source := l.broker.Source("orders")
			l.Consume("stock", source, nothing, yekbar.Config{}, worker.Config{})
			l.Consume("stock", source, nothing, yekbar.Config{}, worker.Config{})
		},
		"Consume and Worker": func(l lab) {
			consume(l)
			l.Worker(l.broker.Source("orders"), must.Get(yekbar.NewConsumer("stock", l.store, nothing, yekbar.Config{})), worker.Config{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, service.Config{})
			add(l)
			l.wantError(l.Err(), `"stock" is added twice`)
		})
	}
}

func TestOneConsumerMayReadTwoBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, service.Config{})
		for _, b := range []*membroker.Broker{l.broker, membroker.New(membroker.Config{})} {
			l.Consume("stock", b.Source("orders"), nothing, yekbar.Config{}, worker.Config{})
		}

		stop, result := l.start()
		<-time.After(time.Minute)
		l.ok(l.Ready())
		stop()
		l.ok(result())
	})
}

// The two handlers would share their claims, so each message would reach only the faster one.
func TestOneNameForTwoSubscriptionsIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, service.Config{})
		for _, subscription := range []string{"orders/stock", "orders/mails"} {
			b := membroker.New(membroker.Config{Capabilities: broker.Capabilities{Subscription: subscription}})
			l.Consume("stock", b.Source("orders"), nothing, yekbar.Config{}, worker.Config{})
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		l.wantError(l.Run(ctx), "but was started for")
	})
}
