package takeover

import (
	"context"
	"fmt"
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

// Patience limits each wait.
const Patience = 2 * time.Minute

// An Order is the payload of a message. The orders of a customer are numbered from 1.
type Order struct {
	ID       string
	Customer string
	Number   int
}

// A Site is the database of a billing service, which has no inbox.
type Site struct {
	*testing.T
	database string
	Pool     *pgxpool.Pool
	Store    *pgxstore.Store
	open     brokersuite.Open
}

// Book is the business code of the old and the new service. The orders of one customer are
// slow, so that a worker finishes later messages before earlier ones.
const Book = `INSERT INTO bookings (customer, number)
	SELECT $1::text, $2 FROM pg_sleep(CASE WHEN $1 = 'slow' THEN 0.02 ELSE 0 END)`

func newSite(t *testing.T, open brokersuite.Open) *Site {
	s := &Site{T: t, database: drivers.MigratedPostgreSQL(t), open: open}
	s.Pool = s.newPool()
	s.Store = pgxstore.New(s.Pool, pgxstore.Config{})
	must.Get(s.Pool.Exec(t.Context(), "CREATE TABLE bookings (at serial, customer text, number int)"))
	return s
}

func (s *Site) newPool() *pgxpool.Pool {
	config := must.Get(pgxpool.ParseConfig(s.database))
	config.MaxConns = 10
	pgxstore.Guard(config)
	pool := must.Get(pgxpool.NewWithConfig(s.Context(), config))
	s.Cleanup(pool.Close)
	return pool
}

// A Release is the configuration of the new service.
type Release struct {
	Source    string
	TakesOver string
	// With these two, the service sends an invoice for each order.
	Publisher, Invoices string
}

// A Pod is a running release.
type Pod struct {
	ended chan struct{}
	stop  func() error
	log   brokersuite.Log
}

// Start runs a release until the test ends.
func (s *Site) Start(r Release) *Pod {
	p, pool := &Pod{ended: make(chan struct{})}, s.newPool()
	ctx, cancel := context.WithCancel(s.Context())
	app := service.New(pgxstore.New(pool, pgxstore.Config{}), service.Config{Logger: p.log.Logger()})

	var box *outbox.Outbox[pgx.Tx]
	if r.Publisher != "" {
		box = app.Outbox(service.OpenPublisher(ctx, app, kafkabroker.OpenPublisher, r.Publisher), outbox.Config{}, outbox.RelayConfig{})
	}
	handler := yekbar.JSON(func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o Order) error {
		if _, err := tx.Exec(ctx, Book, o.Customer, o.Number); err != nil || box == nil {
			return err
		}
		return box.AddJSON(ctx, tx, r.Invoices, o.Customer, o)
	})
	app.Consume("billing", service.OpenSource(ctx, app, s.open, r.Source), handler,
		yekbar.Config{ID: yekbar.FromJSON("ID").ID, Retention: yekbar.KeepForever},
		worker.Config{Concurrency: 4, TakesOver: r.TakesOver})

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

// WantRefusal starts a release that must end by itself.
func (s *Site) WantRefusal(r Release, text string) {
	s.Helper()
	p := s.Start(r)
	select {
	case <-p.ended:
	case <-time.After(Patience):
	}
	if err := p.stop(); !strings.Contains(fmt.Sprint(err), text) {
		s.Fatalf("the service ended with %v, want %q", err, text)
	}
}

// StopCalmly stops a pod, which must have raised no alarm about claims, keys or losses.
func (s *Site) StopCalmly(p *Pod) {
	s.Helper()
	must.Succeed(s, p.stop())
	for _, alarm := range []string{"level=ERROR", "rewind", "Config.ID", "partitioner"} {
		if strings.Contains(p.log.String(), alarm) {
			s.Fatalf("the log has %q", alarm)
		}
	}
}

// runUntil runs a release until its broker has no message left. It must have booked n orders then.
func (s *Site) runUntil(r Release, n int) {
	s.Helper()
	p := s.Start(r)
	s.AwaitBookings(n)
	s.AwaitDrained(r.Source)
	s.StopCalmly(p)
	if got := s.bookings(); got != n {
		s.Fatalf("%d bookings, want %d", got, n)
	}
}

// AwaitDrained waits until a source has no message left.
func (s *Site) AwaitDrained(url string) {
	s.Helper()
	source := must.Get(s.open(s.Context(), url))
	defer brokersuite.CloseSource(s, source)
	drainer := source.(interface {
		Drained(context.Context) (bool, error)
	})
	await.True(s, Patience, "all messages are acknowledged", func() bool { return must.Get(drainer.Drained(s.Context())) })
}

func (s *Site) bookings() (n int) {
	must.Succeed(s, s.Pool.QueryRow(s.Context(), "SELECT count(*) FROM bookings").Scan(&n))
	return n
}

// AwaitBookings waits until at least n orders are booked.
func (s *Site) AwaitBookings(n int) {
	s.Helper()
	await.True(s, Patience, "enough orders are booked", func() bool { return s.bookings() >= n })
}

// Command returns a call of the program yekbar for the site's database.
func (s *Site) Command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.Context(), servers.Build(s, "cmd/yekbar"), args...)
	cmd.Env = append(os.Environ(), "YEKBAR_DATABASE="+s.database)
	return cmd
}

// WantOutput runs the program, whatever its exit status is.
func (s *Site) WantOutput(text string, args ...string) {
	s.Helper()
	if out, err := s.Command(args...).CombinedOutput(); !strings.Contains(string(out), text) {
		s.Fatalf("yekbar %s: %v; want %q in:\n%s", args, err, text, out)
	}
}

func (s *Site) wantRewind(text, url string, flags ...string) {
	s.Helper()
	s.WantOutput(text, append([]string{"rewind", "billing", "--broker", url, "--reason", "a test", "--workers-stopped"}, flags...)...)
}
