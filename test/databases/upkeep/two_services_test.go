package upkeep_test

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/worker"
)

// A shipper is a service that passes 100 orders on to a partner of its own.
type shipper struct {
	name    string
	partner *membroker.Broker
	ended   chan error
}

func (s *site) startShipper(name string) shipper {
	if st, ok := s.open().(*pgxstore.Store); ok {
		return startShipper[pgx.Tx](s, st, name)
	}
	return startShipper[*sql.Tx](s, s.open().(*sqlstore.Store), name)
}

func startShipper[Tx any](s *site, st yekbar.Store[Tx], name string) shipper {
	p := shipper{name, membroker.New(membroker.Config{}), make(chan error, 1)}
	orders := membroker.New(membroker.Config{})
	for i := range 100 {
		must.Succeed(s, orders.Publisher().Publish(s.Context(), []*yekbar.Message{{ID: strconv.Itoa(i), Topic: "orders"}}))
	}

	app := service.New(st, service.Config{Logger: slog.New(slog.DiscardHandler)})
	box := app.Outbox(p.partner.Publisher(), outbox.Config{}, outbox.RelayConfig{})
	app.Consume(name, orders.Source("orders"), func(ctx context.Context, tx Tx, m *yekbar.Message) error {
		return box.Add(ctx, tx, &yekbar.Message{Topic: "shipped", OrderingKey: m.ID})
	}, yekbar.Config{}, worker.Config{})

	done := make(chan struct{})
	go func() {
		defer close(done)
		p.ended <- app.Run(s.Context())
	}()
	s.Cleanup(func() { <-done })
	return p
}

// wantOwnMessages waits until the partner has 100 messages, and wants them to be the shipper's.
func (s *site) wantOwnMessages(p shipper) {
	s.Helper()
	await.True(s, time.Minute, "the partner of "+p.name+" has 100 messages", func() bool { return len(p.partner.Messages("shipped")) >= 100 })
	for _, m := range p.partner.Messages("shipped") {
		if m.Source != p.name {
			s.Fatalf("the partner of %s has got a message of %s", p.name, m.Source)
		}
	}
}

func TestTwoServicesWithTheirOwnPartners(t *testing.T) {
	each(t, everywhere, func(s *site) {
		s.migrate()

		// They start at the same moment, so either may win.
		first, second := s.startShipper("shop"), s.startShipper("billing")
		var err error
		select {
		case err = <-first.ended:
			first, second = second, first
		case err = <-second.ended:
		case <-time.After(time.Minute):
		}
		if !errors.Is(err, outbox.ErrOtherDestination) {
			s.Fatalf("got %v, want a refusal", err)
		}
		s.wantError(err, "its own tables (Schema or Prefix)")

		s.wantOwnMessages(first)
		if claims := s.value("SELECT COUNT(*) FROM {processed_messages} WHERE consumer_name = '" + second.name + "'"); claims != "0" {
			s.Errorf("the refused service has handled %s orders", claims)
		}

		if s.dialect == "postgresql" {
			s.names.Schema = "own"
		} else {
			s.names.Prefix = "own_"
		}
		s.migrate()
		s.wantOwnMessages(s.startShipper(second.name))
	})
}
