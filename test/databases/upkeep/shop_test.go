package upkeep_test

import (
	"context"
	"database/sql"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/worker"
)

// A shop is a running service. For each order it records a sale, plans a charge, and publishes
// a receipt.
type shop struct {
	*site
	health func() error
	stop   func()
	ended  chan struct{}
	err    error // of Run; set before ended is closed

	mu  sync.Mutex
	log strings.Builder
}

func (s *site) start(st store) *shop {
	if st, ok := st.(*pgxstore.Store); ok {
		return startShop(s, st, func(ctx context.Context, tx pgx.Tx, text string) error {
			_, err := tx.Exec(ctx, text)
			return err
		})
	}
	return startShop(s, st.(*sqlstore.Store), func(ctx context.Context, tx *sql.Tx, text string) error {
		_, err := tx.ExecContext(ctx, text)
		return err
	})
}

func startShop[Tx any](s *site, st yekbar.Store[Tx], exec func(context.Context, Tx, string) error) *shop {
	p := &shop{site: s, ended: make(chan struct{})}
	app := service.New(st, service.Config{Logger: slog.New(slog.NewTextHandler(p, nil))})
	record := func(ctx context.Context, tx Tx, what string) error {
		return exec(ctx, tx, "INSERT INTO sales (what) VALUES ('"+what+"')")
	}

	box := app.Outbox(s.broker.Publisher(), outbox.Config{}, outbox.RelayConfig{})
	charge := app.Effect("charge",
		func(_ context.Context, c *effect.Call) ([]byte, error) { return c.Message.Payload, nil },
		func(ctx context.Context, tx Tx, _ *effect.Call, order []byte) error {
			return record(ctx, tx, "charge "+string(order))
		},
		effect.Config{Rate: 1000, Repeat: effect.Forever}, worker.Config{})
	app.Consume("orders", s.broker.Source("orders"), func(ctx context.Context, tx Tx, m *yekbar.Message) error {
		if err := record(ctx, tx, "order "+m.ID); err != nil {
			return err
		}
		if err := box.AddOrdered(ctx, tx, &yekbar.Message{Topic: "receipts", OrderingKey: m.ID, Payload: m.Payload}); err != nil {
			return err
		}
		return charge.Plan(ctx, tx, &yekbar.Message{Payload: m.Payload})
	}, yekbar.Config{CheckTenant: anyTenant}, worker.Config{})

	ctx, cancel := context.WithCancel(s.Context())
	go func() {
		p.err = app.Run(ctx)
		close(p.ended)
	}()
	p.health = app.Health
	p.stop = func() {
		cancel()
		<-p.ended
	}
	s.Cleanup(func() {
		p.stop()
		if s.Failed() {
			s.Logf("the shop ended with %v, and logged:\n%s", p.err, p.logged())
		}
	})
	return p
}

func (p *shop) Write(line []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.log.Write(line)
}

func (p *shop) logged() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.log.String()
}

// await waits for a state of the running shop.
func (p *shop) await(state string, reached func() bool) {
	p.Helper()
	await.True(p, time.Minute, state, func() bool {
		select {
		case <-p.ended:
			p.Fatalf("the shop has ended before this: %s", state)
		default:
		}
		return reached()
	})
}

func (p *shop) awaitLog(text string) {
	p.Helper()
	p.await("the log says "+text, func() bool { return strings.Contains(p.logged(), text) })
}

// awaitIdle waits until all orders are acknowledged and charged, and their receipts are sent.
func (p *shop) awaitIdle() {
	p.Helper()
	p.await("all work is done", func() bool {
		counts := p.broker.Counts("orders")
		return counts.Acked == len(p.broker.Messages("orders")) &&
			p.value("SELECT (SELECT COUNT(*) FROM {held_messages}) + (SELECT COUNT(*) FROM {outbox_messages})") == "0"
	})
}

func (s *site) order(ids ...string) {
	s.Helper()
	for _, id := range ids {
		must.Succeed(s, s.broker.Publisher().Publish(s.Context(), []*yekbar.Message{{ID: id, Topic: "orders", Payload: []byte(id)}}))
	}
}

// wantTimes wants so many sales, charges and different receipts for each order.
func (s *site) wantTimes(times int, ids ...string) {
	s.Helper()
	for _, id := range ids {
		receipts := map[string]bool{}
		for _, m := range s.broker.Messages("receipts") {
			if string(m.Payload) == id {
				receipts[m.ID] = true
			}
		}
		sales := s.value("SELECT COUNT(*) FROM sales WHERE what = 'order " + id + "'")
		charges := s.value("SELECT COUNT(*) FROM sales WHERE what = 'charge " + id + "'")

		if want := strconv.Itoa(times); sales != want || charges != want || len(receipts) != times {
			s.Errorf("order %s has %s sales, %s charges and %d receipts, want %d of each", id, sales, charges, len(receipts), times)
		}
	}
}

// sell runs the shop until it has handled these orders, and wants each to have taken effect once.
func (s *site) sell(st store, ids ...string) {
	s.Helper()
	s.order(ids...)
	p := s.start(st)
	p.awaitIdle()
	p.stop()
	s.wantTimes(1, ids...)
}

// anyTenant lets the shop run on one shard of Vitess, too.
func anyTenant(context.Context, *yekbar.Message) error { return nil }
