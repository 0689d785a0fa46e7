package service_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A slowRefusal is a store in which the relay's refusal takes some time.
type slowRefusal struct {
	*memstore.Store
	takes time.Duration
}

func (s slowRefusal) RecordAfter(ctx context.Context, e yekbar.AuditEntry, newest int64) (bool, error) {
	<-time.After(s.takes)
	return s.Store.RecordAfter(ctx, e, newest)
}

func TestARefusedServiceAddsNoMessage(t *testing.T) {
	for _, takes := range []time.Duration{time.Second, 8 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			first := newLab(t, service.Config{})
			first.Outbox(first.broker.Publisher(), outbox.Config{}, outbox.RelayConfig{})
			stop, result := first.start()
			<-time.After(time.Second)

			own := membroker.New(membroker.Config{})
			first.ok(own.Publisher().Publish(t.Context(), []*yekbar.Message{{ID: "1", Topic: "orders"}}))
			second := service.New(slowRefusal{first.store, takes}, service.Config{Logger: slog.New(slog.DiscardHandler)})
			box := second.Outbox(own.Publisher(), outbox.Config{}, outbox.RelayConfig{})
			second.Consume("billing", own.Source("orders"), func(ctx context.Context, tx tx, _ *yekbar.Message) error {
				return box.Add(ctx, tx, &yekbar.Message{Topic: "stock"})
			}, yekbar.Config{}, worker.Config{MaxAttempts: 1})

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := second.Run(ctx); !errors.Is(err, outbox.ErrOtherDestination) {
				t.Errorf("Run returned %v, want a refusal", err)
			}

			<-time.After(time.Minute)
			if sent, acked := len(first.broker.Messages("stock")), own.Counts("orders").Acked; sent+acked > 0 {
				t.Errorf("the refusal took %v: %d messages went to the first service's broker, and %d orders are acknowledged", takes, sent, acked)
			}
			stop()
			first.ok(result())
		})
	}
}
