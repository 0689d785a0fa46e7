package brokeradvice

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// A Site is a service with an SQLite database. Its relay sends orders to its own worker.
// Changes of its fields count from the next start.
type Site struct {
	*testing.T
	// Topic is a new name, to which the orders go.
	Topic string
	// URL is that of the source, and PublisherURL that of the relay.
	URL, PublisherURL string
	OpenSource        brokersuite.Open
	OpenPublisher     func(ctx context.Context, url string) (broker.Publisher, error)
	Consumer          yekbar.Config
	Worker            worker.Config
	// Message is the whole text that See has found.
	Message string

	file    string
	db      *sql.DB
	store   *sqlstore.Store
	log     brokersuite.Log
	orders  []*yekbar.Message
	service *service // nil while it is stopped
}

// A service is one run of the worker and the relay.
type service struct {
	worker *worker.Worker
	relay  *outbox.Relay
	ctx    context.Context // ends with the first error of either
	stop   func()
}

const consumerName = "inventory"

func newSite(t *testing.T) *Site {
	s := &Site{T: t, Topic: servers.UniqueName("orders"), file: filepath.Join(t.TempDir(), "shop.db")}
	s.Consumer.Scope = yekbar.ScopeGlobal
	s.Worker = worker.Config{Order: worker.Unordered, Logger: s.log.Logger()}

	s.db = drivers.Named(t, "modernc").Open(t, "file:"+s.file+"?_pragma=busy_timeout(30000)&_pragma=journal_mode(WAL)", true)
	s.store = sqlstore.New(s.db, sqlstore.SQLite, sqlstore.Config{})
	s.Must(s.store.Migrate(t.Context()))
	s.Done(s.db.ExecContext(t.Context(), "CREATE TABLE applied (id TEXT)"))

	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the service has logged:\n%s", s.logged())
		}
	})
	return s
}

// Publisher turns an adapter's OpenPublisher into Site.OpenPublisher.
func Publisher[P broker.Publisher](open func(context.Context, string) (P, error)) func(context.Context, string) (broker.Publisher, error) {
	return func(ctx context.Context, url string) (broker.Publisher, error) { return open(ctx, url) }
}

// Must ends the row after an error.
func (s *Site) Must(err error) {
	s.Helper()
	must.Succeed(s, err)
}

// Done is Must for a call whose result doesn't matter.
func (s *Site) Done(_ any, err error) {
	s.Helper()
	s.Must(err)
}

// Options replaces the options of the source's URL.
func (s *Site) Options(query string) {
	base, _, _ := strings.Cut(s.URL, "?")
	s.URL = strings.TrimSuffix(base+"?"+query, "?")
}

// Edit replaces a part of the source's URL.
func (s *Site) Edit(old, text string) { s.URL = strings.Replace(s.URL, old, text, 1) }

// Start starts the service, unless it was started before.
func (s *Site) Start() {
	s.Helper()
	if s.service == nil {
		s.Must(s.start())
	}
}

func (s *Site) start() error {
	source, err := s.OpenSource(s.Context(), s.URL)
	if err != nil {
		return err
	}
	w, err := worker.New(source, must.Get(yekbar.NewConsumer(consumerName, s.store, apply, s.Consumer)), s.Worker)
	if err != nil {
		return errors.Join(err, source.Close(s.Context()))
	}
	publisher, err := s.OpenPublisher(s.Context(), s.PublisherURL)
	if err != nil {
		return errors.Join(err, source.Close(s.Context()))
	}
	relay := must.Get(outbox.NewRelay(s.store, publisher, outbox.RelayConfig{Logger: s.log.Logger()}))

	ctx, end := context.WithCancelCause(s.Context())
	var parts sync.WaitGroup
	parts.Go(func() { end(w.Run(ctx)) })
	parts.Go(func() { end(relay.Run(ctx)) })
	s.service = &service{worker: w, relay: relay, ctx: ctx, stop: func() {
		end(nil)
		parts.Wait()
		_ = publisher.Close(s.Context()) // the row may have taken its broker away
	}}

	select {
	case <-w.Prepared():
	case <-ctx.Done():
	case <-time.After(patience):
		return fmt.Errorf("the worker doesn't get ready: %w", w.Health())
	}
	return context.Cause(ctx)
}

func apply(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO applied VALUES (?)", m.ID)
	return err
}

// Stop stops the service.
func (s *Site) Stop() {
	if s.service != nil {
		s.service.stop()
		s.service = nil
	}
}

// Restart stops the service, and starts it again.
func (s *Site) Restart() {
	s.Helper()
	s.Stop()
	s.Start()
}

func (s *Site) newOrders() []*yekbar.Message {
	const n = 3
	for range n {
		s.orders = append(s.orders, &yekbar.Message{ID: fmt.Sprint("order-", len(s.orders)+1), Source: "shop", Type: "placed", Topic: s.Topic, Payload: []byte("x")})
	}
	return s.orders[len(s.orders)-n:]
}

// Send puts three new orders into the outbox.
func (s *Site) Send() {
	box := must.Get(outbox.New(s.store, outbox.Config{}))
	orders := s.newOrders()
	s.Must(s.store.InTx(s.Context(), func(ctx context.Context, tx *sql.Tx) error { return box.Add(ctx, tx, orders...) }))
}

// Publish publishes three new orders, as another service would.
func (s *Site) Publish() { s.publish(s.newOrders()) }

func (s *Site) publish(orders []*yekbar.Message) {
	s.await(func() error {
		p, err := s.OpenPublisher(s.Context(), s.PublisherURL)
		if err != nil {
			return err
		}
		return errors.Join(p.Publish(s.Context(), orders), p.Close(s.Context()))
	})
}

// Work starts the service if need be, sends orders, and waits until all have taken effect.
func (s *Site) Work() {
	s.Helper()
	s.Start()
	s.Send()
	s.awaitOrders()
}

// WorkAndStop gives the database a past.
func (s *Site) WorkAndStop() {
	s.Helper()
	s.Work()
	s.Stop()
}

// LeaveBacklog stops the service after its worker has seen three orders that it didn't handle.
func (s *Site) LeaveBacklog() {
	s.WorkAndStop()
	s.Yekbar("pause", consumerName, "--reason", "test")
	s.Publish()
	s.Start()
	s.await(func() error {
		stored, _, err := whole.Backend(s.store).ReadSettings(s.Context())
		return errors.Join(err, contains(stored[consumerName].Bookmark, "waiting"))
	})
	s.Stop()
	s.Yekbar("resume", consumerName, "--reason", "test")
}

// ResendAndConfirm follows the advice about lost messages. It sends all orders again.
func (s *Site) ResendAndConfirm() {
	s.publish(s.orders)
	s.Yekbar(s.Cut(`Then run: yekbar (.*)`)...)
}

// awaitOrders waits until each order has taken effect once, and is acknowledged.
func (s *Site) awaitOrders() {
	s.Helper()
	s.await(func() error {
		s.Must(context.Cause(s.service.ctx))
		var effects, orders int
		s.Must(s.db.QueryRowContext(s.Context(), "SELECT COUNT(*), COUNT(DISTINCT id) FROM applied").Scan(&effects, &orders))
		if effects != orders || orders != len(s.orders) || s.service.worker.Stats().Held > 0 {
			return fmt.Errorf("%d of %d orders have had %d effects", orders, len(s.orders), effects)
		}
		return nil
	})
}
