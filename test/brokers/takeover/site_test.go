package takeover

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

const patience = 2 * time.Minute

// An order is the payload of a message. The orders of a customer are numbered from 1.
type order struct {
	ID       string
	Customer string
	Number   int
}

// A site is the database of a billing service, which has no inbox.
type site struct {
	*testing.T
	database string
	pool     *pgxpool.Pool
	store    *pgxstore.Store
	open     brokersuite.Open
}

// book is the business code of the old and the new service. The orders of one customer are
// slow, so that a worker finishes later messages before earlier ones.
const book = `INSERT INTO bookings (customer, number)
	SELECT $1::text, $2 FROM pg_sleep(CASE WHEN $1 = 'slow' THEN 0.02 ELSE 0 END)`

func newSite(t *testing.T, open brokersuite.Open) *site {
	s := &site{T: t, database: drivers.MigratedPostgreSQL(t), open: open}
	s.pool = s.newPool()
	s.store = pgxstore.New(s.pool, pgxstore.Config{})
	must.Get(s.pool.Exec(t.Context(), "CREATE TABLE bookings (at serial, customer text, number int)"))
	return s
}

func (s *site) newPool() *pgxpool.Pool {
	config := must.Get(pgxpool.ParseConfig(s.database))
	config.MaxConns = 10
	pgxstore.Guard(config)
	pool := must.Get(pgxpool.NewWithConfig(s.Context(), config))
	s.Cleanup(pool.Close)
	return pool
}

// A release is the configuration of the new service.
type release struct {
	source    string
	takesOver string
	// With these two, the service sends an invoice for each order.
	publisher, invoices string
}

// A pod is a running release.
type pod struct {
	ended chan struct{}
	stop  func() error
	log   brokersuite.Log
}

func (s *site) start(r release) *pod {
	p, pool := &pod{ended: make(chan struct{})}, s.newPool()
	ctx, cancel := context.WithCancel(s.Context())
	app := service.New(pgxstore.New(pool, pgxstore.Config{}), service.Config{Logger: p.log.Logger()})

	var box *outbox.Outbox[pgx.Tx]
	if r.publisher != "" {
		box = app.Outbox(service.OpenPublisher(ctx, app, kafkabroker.OpenPublisher, r.publisher), outbox.Config{}, outbox.RelayConfig{})
	}
	handler := yekbar.JSON(func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o order) error {
		if _, err := tx.Exec(ctx, book, o.Customer, o.Number); err != nil || box == nil {
			return err
		}
		return box.AddJSON(ctx, tx, r.invoices, o.Customer, o)
	})
	app.Consume("billing", service.OpenSource(ctx, app, s.open, r.source), handler,
		yekbar.Config{ID: yekbar.FromJSON("ID").ID, Retention: yekbar.KeepForever},
		worker.Config{Concurrency: 4, TakesOver: r.takesOver})

	var err error
	go func() {
		defer close(p.ended)
		defer pool.Close()
		err = app.Run(ctx)
	}()
	p.stop = func() error {
		cancel()
		<-p.ended
		return err
	}
	s.Cleanup(func() {
		if err := p.stop(); s.Failed() {
			s.Logf("the pod of %+v ended with %v:\n%s", r, err, p.log.String())
		}
	})
	return p
}

// wantRefusal starts a release that must end by itself.
func (s *site) wantRefusal(r release, text string) {
	s.Helper()
	p := s.start(r)
	select {
	case <-p.ended:
	case <-time.After(patience):
	}
	if err := p.stop(); err == nil || !strings.Contains(err.Error(), text) {
		s.Fatalf("the service ended with %v, want %q", err, text)
	}
}

// stopCalmly stops a pod, which must have raised no alarm about claims, keys or losses.
func (s *site) stopCalmly(p *pod) {
	s.Helper()
	must.Succeed(s, p.stop())
	for _, alarm := range []string{"level=ERROR", "rewind", "Config.ID", "partitioner"} {
		if strings.Contains(p.log.String(), alarm) {
			s.Fatalf("the log has %q", alarm)
		}
	}
}

// runUntil runs a release until its broker has no message left. It must have booked n orders then.
func (s *site) runUntil(r release, n int) {
	s.Helper()
	p := s.start(r)
	s.awaitBookings(n)
	s.awaitDrained(r.source)
	s.stopCalmly(p)
	if got := s.bookings(); got != n {
		s.Fatalf("%d bookings, want %d", got, n)
	}
}

func (s *site) awaitDrained(url string) {
	s.Helper()
	source := must.Get(s.open(s.Context(), url))
	defer brokersuite.CloseSource(s, source)
	drainer := source.(interface {
		Drained(context.Context) (bool, error)
	})
	await.True(s, patience, "all messages are acknowledged", func() bool { return must.Get(drainer.Drained(s.Context())) })
}

func (s *site) bookings() (n int) {
	must.Succeed(s, s.pool.QueryRow(s.Context(), "SELECT count(*) FROM bookings").Scan(&n))
	return n
}

func (s *site) awaitBookings(n int) {
	s.Helper()
	await.True(s, patience, "enough orders are booked", func() bool { return s.bookings() >= n })
}

// command returns a call of the program yekbar for the site's database.
func (s *site) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.Context(), servers.Build(s, "cmd/yekbar"), args...)
	cmd.Env = append(os.Environ(), "YEKBAR_DATABASE="+s.database)
	return cmd
}

// wantOutput runs the program, whatever its exit status is.
func (s *site) wantOutput(text string, args ...string) {
	s.Helper()
	if out, err := s.command(args...).CombinedOutput(); !strings.Contains(string(out), text) {
		s.Fatalf("yekbar %s: %v; want %q in:\n%s", args, err, text, out)
	}
}

func (s *site) wantRewind(text, url string, flags ...string) {
	s.Helper()
	s.wantOutput(text, append([]string{"rewind", "billing", "--broker", url, "--reason", "a test", "--workers-stopped"}, flags...)...)
}
