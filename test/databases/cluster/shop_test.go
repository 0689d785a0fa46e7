package cluster_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// A shop has a consumer that inserts a row for each order. The order's ID has no unique key
// there, so an order that takes effect twice has two rows.
type shop struct {
	worker.Processor
	db    *sql.DB
	store *sqlstore.Store
}

func insertSale(id string) string { return "INSERT INTO sales (id) VALUES ('" + id + "')" }

// openShop connects with "pgxstore", or with sqlstore and one of the package drivers.
func openShop(t testing.TB, kind, url string, c yekbar.Config) *shop {
	d, isDriver := drivers.Find(kind)
	if !isDriver {
		d = drivers.Named(t, "pgx")
	} else if d.Dialect == sqlstore.MariaDB {
		url = drivers.MariaDSN(t, url)
	}
	s := &shop{db: d.Open(t, url, true)}
	s.db.SetMaxIdleConns(clients)
	s.store = sqlstore.New(s.db, d.Dialect, sqlstore.Config{})
	if isDriver {
		s.Processor = must.Get(yekbar.NewConsumer("inventory", s.store, sell((*sql.Tx).ExecContext), c))
		return s
	}
	pool := must.Get(pgxstore.Open(t.Context(), fmt.Sprint(url, "&pool_max_conns=", clients)))
	t.Cleanup(pool.Close)
	s.Processor = must.Get(yekbar.NewConsumer("inventory", pgxstore.New(pool, pgxstore.Config{}), sell(pgx.Tx.Exec), c))
	return s
}

// clients is how many transactions run at the same time.
const clients = 12

// sell also changes the one row of the table total, for an order with a payload.
func sell[Tx, Result any](exec func(Tx, context.Context, string, ...any) (Result, error)) yekbar.Handler[Tx] {
	return func(ctx context.Context, tx Tx, m *yekbar.Message) error {
		_, err := exec(tx, ctx, insertSale(m.ID))
		if err == nil && len(m.Payload) > 0 {
			_, err = exec(tx, ctx, "UPDATE total SET n = n + 1")
		}
		return err
	}
}

func (s *shop) createTables(t testing.TB) *shop {
	check(t, s.store.Migrate(t.Context()))
	s.exec(t, "CREATE TABLE sales (n SERIAL PRIMARY KEY, id TEXT)", "CREATE TABLE total (id INT PRIMARY KEY, n INT)", "INSERT INTO total VALUES (1, 0)")
	return s
}

func (s *shop) exec(t testing.TB, texts ...string) {
	t.Helper()
	for _, text := range texts {
		_, err := s.db.ExecContext(t.Context(), text)
		check(t, err)
	}
}

// await waits until a query returns true.
func (s *shop) await(t testing.TB, query string) {
	t.Helper()
	await.Success(t, func() error {
		var yes bool
		if err := s.db.QueryRowContext(t.Context(), query).Scan(&yes); !yes {
			return fmt.Errorf("%s is not true: %w", query, err)
		}
		return nil
	})
}

// awaitMore waits until n further orders have taken effect.
func (s *shop) awaitMore(t testing.TB, n int) {
	t.Helper()
	var before int
	await.Success(t, func() error { return s.db.QueryRow("SELECT COUNT(*) FROM sales").Scan(&before) })
	s.await(t, fmt.Sprint("SELECT COUNT(*) >= ", before+n, " FROM sales"))
}

// wantSales waits for n orders. Each must have taken effect once.
func (s *shop) wantSales(t testing.TB, n int) {
	t.Helper()
	s.await(t, fmt.Sprint("SELECT COUNT(DISTINCT id) >= ", n, " FROM sales"))
	var rows int
	if err := s.db.QueryRow("SELECT COUNT(*) FROM sales").Scan(&rows); rows != n {
		t.Errorf("%d orders took effect %d times; error: %v", n, rows, err)
	}
}

// A load publishes orders to NATS all the time, each one twice.
type load struct {
	url string // of the subscription
	// finish stops that, waits until all orders are acknowledged, and returns their number.
	finish func() int
}

func startLoad(t *testing.T) load {
	server, name := servers.NATS(t), servers.UniqueName("orders")
	conn, err := natsbroker.Connect(server)
	check(t, err)
	t.Cleanup(conn.Close)
	js := must.Get(jetstream.New(conn))
	check(t, natsbroker.EnsureStream(t.Context(), js, jetstream.StreamConfig{Name: name, Subjects: []string{name}}))
	publisher := must.Get(natsbroker.NewPublisher(js, natsbroker.PublisherConfig{AcceptRepeats: true}))
	ctx, stop := context.WithTimeout(t.Context(), 10*time.Minute)
	orders := 0
	var publishing sync.WaitGroup
	t.Cleanup(publishing.Wait)
	publishing.Go(func() {
		for pace := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-pace {
			m := &yekbar.Message{ID: strconv.Itoa(orders), Topic: name}
			if publisher.Publish(t.Context(), []*yekbar.Message{m, m}) == nil {
				orders++
			}
		}
	})
	return load{server + "/" + name + "/inventory?ensure=true&ack_wait=5s", func() int {
		stop()
		publishing.Wait()
		last := must.Get(js.Stream(t.Context(), name)).CachedInfo().State.LastSeq // NumPending counts a new order late
		await.Success(t, func() error {
			c, err := js.Consumer(t.Context(), name, "inventory")
			if err == nil && (c.CachedInfo().Delivered.Stream < last || c.CachedInfo().NumAckPending > 0) {
				err = fmt.Errorf("orders are left: %+v", c.CachedInfo())
			}
			return err
		})
		return orders
	}}
}

func (l load) work(t *testing.T, s *shop) <-chan error {
	source, err := natsbroker.OpenSource(t.Context(), l.url)
	check(t, err)
	return s.work(t, source)
}

// work runs a worker until the test ends. The test fails if Run returns an error that it
// has not taken from the channel.
func (s *shop) work(t *testing.T, source broker.Source) <-chan error {
	w := must.Get(worker.New(source, s.Processor, worker.Config{Concurrency: 4, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}))
	ended := make(chan error, 1)
	go func() {
		defer close(ended)
		ended <- w.Run(t.Context())
	}()
	t.Cleanup(func() { check(t, <-ended) })
	return ended
}
