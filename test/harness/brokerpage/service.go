package brokerpage

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A Service runs the pieces of code that a page shows after its program.
type Service struct {
	App      *service.Service[pgx.Tx]
	Database string // the URL

	t    testing.TB
	pool *pgxpool.Pool
}

// NewService returns a service without parts. Its database has 100 units of tea.
func NewService(t testing.TB) *Service {
	t.Helper()
	s := &Service{t: t, Database: servers.PostgreSQL(t)}
	var err error
	s.pool, err = pgxstore.Open(t.Context(), s.Database)
	must.Succeed(s.t, err)
	t.Cleanup(s.pool.Close)

	store := pgxstore.New(s.pool, pgxstore.Config{})
	must.Succeed(s.t, store.Migrate(t.Context()))
	_, err = s.pool.Exec(t.Context(), `CREATE TABLE stock AS SELECT 'tea' AS sku, 100 AS units`)
	must.Succeed(s.t, err)

	log := &manual.Output{}
	t.Cleanup(func() { t.Logf(testrun.Note+"the service logged:\n%s", log) })
	s.App = service.New(store, service.Config{Logger: log.Logger()})
	return s
}

type order struct {
	EventID string `json:"event_id"`
	SKU     string `json:"sku"`
	Units   int    `json:"units"`
}

func takeStock(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o order) error {
	_, err := tx.Exec(ctx, `UPDATE stock SET units = units - $1 WHERE sku = $2`, o.Units, o.SKU)
	return err
}

// RoundTrip sends an order twice from the outbox to the source. Only the payloads have the same ID.
// The stock must fall once.
func (s *Service) RoundTrip(box *outbox.Outbox[pgx.Tx], source broker.Source, topic string) {
	s.t.Helper()
	app := s.App
	config := yekbar.Config{ID: yekbar.FromJSON("event_id").ID}
	app.Consume("inventory", source, yekbar.JSON(takeStock), config)

	o := order{EventID: "order-1", SKU: "tea", Units: 2}
	for range 2 {
		s.commit(func(tx pgx.Tx) error { return box.AddJSON(s.t.Context(), tx, topic, "", o) })
	}
	s.runUntil(1)
}

// TwoTopics sends one ID twice to the first topic, and once to the second. The stock must fall once
// for each topic.
func (s *Service) TwoTopics(box *outbox.Outbox[pgx.Tx], source broker.Source, first, second string) {
	s.t.Helper()
	app := s.App
	config := yekbar.Config{Scope: yekbar.ScopeTopic}
	app.Consume("inventory", source, yekbar.JSON(takeStock), config)

	for _, topic := range []string{first, first, second} {
		m := &yekbar.Message{Topic: topic, ID: "17", Payload: []byte(`{"sku": "tea", "units": 2}`)}
		s.commit(func(tx pgx.Tx) error { return box.Add(s.t.Context(), tx, m) })
	}
	s.runUntil(2)
}

// runUntil runs the service until it has applied the orders, and has recognised a duplicate.
func (s *Service) runUntil(orders int) {
	s.t.Helper()
	stop := s.Start()
	defer stop()
	s.AwaitOnce(orders)
}

// Start runs the service. The function that it returns stops the service, and waits for its end.
func (s *Service) Start() (stop func()) {
	s.t.Helper()
	must.Succeed(s.t, s.App.Err())

	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := s.App.Run(ctx); err != nil {
			s.t.Errorf("the service has stopped: %v", err)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// AwaitOnce waits until each order has taken its two units once, and a copy was a duplicate.
func (s *Service) AwaitOnce(orders int) {
	s.t.Helper()
	await.True(s.t, 2*time.Minute, "each order is applied once, and a copy is a duplicate", func() bool {
		var units int
		must.Succeed(s.t, s.pool.QueryRow(s.t.Context(), `SELECT units FROM stock`).Scan(&units))
		applied := units == 100-2*orders && s.App.Workers()[0].Stats().Duplicates > 0
		return applied || s.t.Failed()
	})
}

func (s *Service) commit(change func(pgx.Tx) error) {
	s.t.Helper()
	must.Succeed(s.t, pgx.BeginFunc(s.t.Context(), s.pool, change))
}
