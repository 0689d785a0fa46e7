package manual

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

const (
	stockTable  = `CREATE TABLE stock (sku text PRIMARY KEY, units int NOT NULL); INSERT INTO stock VALUES ('tea', 100)`
	orderStream = "ensure=true&stream_subjects=orders&stream_max_age=168h"
)

// A Shop is what a reader has set up in the quickstart: PostgreSQL with 100 units of tea in the table
// stock, NATS with the stream ORDERS, and the command "go run ./send ID PAYLOAD". The guides build on it.
type Shop struct {
	Database string // the URL
	Pool     *pgxpool.Pool
	Store    *pgxstore.Store
	NATS     *servers.Server
	Log      *Output // of all its services

	t         testing.TB
	publisher broker.Publisher
}

// NewShop makes a shop, and gives the page's terminal DATABASE_URL, YEKBAR_DATABASE and NATS_URL.
func NewShop(t testing.TB, page *Page) *Shop {
	t.Helper()
	servers.Slot(t) // before the database, so that a waiting test has none
	return NewShopIn(t, page, servers.PostgreSQL(t))
}

// NewShopIn is NewShop with a given empty database, for example on a server of the test's own.
func NewShopIn(t testing.TB, page *Page, database string) *Shop {
	t.Helper()
	s := &Shop{t: t, Database: database, NATS: servers.StartNATS(t, servers.Options{}), Log: &Output{}}
	t.Cleanup(func() { t.Logf(testrun.Note+"the shop logged:\n%s", s.Log) })

	var err error
	s.Pool, err = pgxstore.Open(t.Context(), database)
	must.Succeed(s.t, err)
	t.Cleanup(s.Pool.Close)
	s.Store = pgxstore.New(s.Pool, pgxstore.Config{})
	must.Succeed(s.t, s.Store.Migrate(t.Context()))
	s.Exec(stockTable)

	s.publisher, err = natsbroker.OpenPublisher(t.Context(), s.NATS.URL()+"/ORDERS?accept_repeats=true&"+orderStream)
	must.Succeed(s.t, err)
	t.Cleanup(func() { must.Succeed(s.t, s.publisher.Close(context.Background())) })

	page.UseDatabase(database)
	page.Setenv("NATS_URL", s.NATS.URL())
	page.Replace("go run ./send", quoted(servers.Build(t, "examples/inventory/send")))
	return s
}

// UseDatabase gives the terminal psql, and a PostgreSQL database in DATABASE_URL and YEKBAR_DATABASE.
func (term *Terminal) UseDatabase(url string) {
	term.AddToPath(servers.Psql(term.t))
	term.Setenv("PSQLRC", "/dev/null")
	term.Setenv("DATABASE_URL", url)
	term.Setenv("YEKBAR_DATABASE", url)
}

// PinPgx gives the module in the working folder this repository's version of pgx. Otherwise go mod tidy
// takes the newest one, which may need a newer Go, and is not in the build cache.
func (term *Terminal) PinPgx() {
	term.t.Helper()
	const require = ` -f '-require={{.Module.Path}}@{{.Module.Version}}' github.com/jackc/pgx/v5`
	term.Must("go mod edit $(GOWORK= go list -C " + quoted(servers.Repository(term.t)) + require + ")")
}

// Service returns the quickstart's app and source. The app has no consumer yet.
func (s *Shop) Service() (app *service.Service[pgx.Tx], source broker.Source) {
	app = service.New(s.Store, service.Config{Logger: s.Log.Logger()})
	return app, service.OpenSource(s.t.Context(), app, natsbroker.OpenSource, s.SourceURL())
}

// SourceURL returns the URL of the quickstart's subscription.
func (s *Shop) SourceURL() string {
	return s.NATS.URL() + "/ORDERS/inventory?" + orderStream
}

// Start runs a service until stop is called, or the test ends. The service must not fail.
func (s *Shop) Start(app interface{ Run(context.Context) error }) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := app.Run(ctx); err != nil {
			s.t.Errorf("the service has stopped: %v", err)
		}
	})

	stop = func() {
		cancel()
		running.Wait()
	}
	s.t.Cleanup(stop)
	return stop
}

// Send publishes an order.
func (s *Shop) Send(id, payload string) {
	s.t.Helper()
	s.Publish(&yekbar.Message{Topic: "orders", ID: id, Payload: []byte(payload)})
}

// Publish publishes messages.
func (s *Shop) Publish(messages ...*yekbar.Message) {
	s.t.Helper()
	must.Succeed(s.t, s.publisher.Publish(s.t.Context(), messages))
}

// Exec runs SQL statements.
func (s *Shop) Exec(statements string) {
	s.t.Helper()
	_, err := s.Pool.Exec(s.t.Context(), statements)
	must.Succeed(s.t, err)
}

// AwaitNumber waits until a query returns a number.
func (s *Shop) AwaitNumber(query string, want int) {
	s.t.Helper()
	await.Success(s.t, func() error {
		var got int
		if err := s.Pool.QueryRow(s.t.Context(), query).Scan(&got); err != nil {
			return err
		}
		if got != want {
			return fmt.Errorf("%s returns %d, want %d", query, got, want)
		}
		return nil
	})
}
