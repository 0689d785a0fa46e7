package service_test

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/worker"
)

// A slowRefusal is a store in which the relay's refusal takes some time.
type slowRefusal struct {
	*memtest.Store
	takes time.Duration
}

func (s slowRefusal) RecordAfter(ctx context.Context, e yekbar.AuditEntry, newest int64) (bool, error) {
	<-time.After(s.takes)
	return s.Store.RecordAfter(ctx, e, newest)
}

// The order must stay with the broker. If it were parked, it would be left behind when the service
// gets its own tables.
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
			}, yekbar.Config{}, worker.Config{MaxAttempts: 1, ParkAfter: time.Millisecond})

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

// A slowAdmission is a store in which relays get no answer until a certain time.
type slowAdmission struct {
	*memtest.Store
	until time.Time
}

func (s slowAdmission) RecordAfter(ctx context.Context, e yekbar.AuditEntry, newest int64) (bool, error) {
	if time.Now().Before(s.until) {
		return false, yekbar.ErrUnavailable
	}
	return s.Store.RecordAfter(ctx, e, newest)
}

// Other messages succeed meanwhile, so the database works. That must not speak against the order.
func TestWaitingForTheRelayCostsNoAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, service.Config{})
		l.Service = service.New(slowAdmission{l.store, time.Now().Add(5 * time.Minute)}, service.Config{Logger: slog.New(slog.DiscardHandler)})
		box := l.Outbox(l.broker.Publisher(), outbox.Config{}, outbox.RelayConfig{})
		l.Consume("billing", l.broker.Source("orders"), func(ctx context.Context, tx tx, m *yekbar.Message) error {
			if m.ID != "order" {
				return nil
			}
			return box.Add(ctx, tx, &yekbar.Message{Topic: "stock"})
		}, yekbar.Config{}, worker.Config{MaxAttempts: 1})

		publish := func(id string) {
			l.ok(l.broker.Publisher().Publish(t.Context(), []*yekbar.Message{{ID: id, Topic: "orders"}}))
		}
		stop, result := l.start()
		publish("order")

		const others = 200
		for i := range others {
			publish(strconv.Itoa(i))
			<-time.After(time.Second)
		}
		if acked := l.broker.Counts("orders").Acked; acked != others {
			t.Errorf("%d messages are acknowledged while the relay waits, want the %d that add nothing", acked, others)
		}

		<-time.After(5 * time.Minute)
		if sent := len(l.broker.Messages("stock")); sent != 1 {
			t.Errorf("the order has caused %d messages, want 1", sent)
		}
		stop()
		l.ok(result())
	})
}
