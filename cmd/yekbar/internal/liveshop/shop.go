package liveshop

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/web"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/worker"
)

// quiet is the logger of all services. The console shows their failures.
var quiet = slog.New(slog.DiscardHandler)

// A Shop is ready for customers, and has not had any.
type Shop struct {
	// Database has the tables of Yekbar and of the shop.
	Database *database.Database

	db       *sql.DB
	store    *sqlstore.Store
	js       jetstream.JetStream
	provider *provider
	url      string // of the checkout and the provider
	client   *http.Client
	runners  []worker.Runner
	closers  []func() error
}

// Open makes the database, the broker and the services. Close removes them.
func Open(ctx context.Context) (*Shop, error) {
	s := &Shop{provider: &provider{}, client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 16}, Timeout: time.Minute}}
	if err := s.open(ctx); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Shop) open(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "yekbar-demo-")
	if err != nil {
		return err
	}
	s.later(func() error { return os.RemoveAll(dir) })
	if err := s.openDatabase(ctx, filepath.Join(dir, "shop.db")); err != nil {
		return fmt.Errorf("make the shop's database: %w", err)
	}
	if err := s.openBroker(ctx, filepath.Join(dir, "broker")); err != nil {
		return fmt.Errorf("start the shop's broker: %w", err)
	}
	checkout, err := s.makeServices(ctx)
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("start the shop's checkout: %w", err)
	}
	s.url = "http://" + l.Addr().String()
	mux := http.NewServeMux()
	mux.Handle("POST /checkout", checkout)
	mux.HandleFunc("POST /charges", s.provider.charge)

	// The provider answers until the workers have ended, so that no call is cut off.
	var served error
	stop := wait.Start(context.WithoutCancel(ctx), func(ctx context.Context) {
		served = web.Serve(ctx, l, web.OnlyHosts(nil, mux), quiet)
	})
	s.later(func() error {
		stop()
		return served
	})
	return nil
}

func (s *Shop) openDatabase(ctx context.Context, file string) (err error) {
	if s.Database, err = database.Parse("sqlite:" + file); err != nil {
		return err
	}
	s.db = s.Database.Open(nil)
	s.later(s.db.Close)
	s.store = sqlstore.New(s.db, s.Database.Dialect, sqlstore.Config{Links: true})
	if err := s.store.Migrate(ctx); err != nil {
		return err
	}
	_, err = s.db.ExecContext(ctx, createTables)
	return err
}

func (s *Shop) openBroker(ctx context.Context, dir string) error {
	server, err := brokers.StartEmbedded(dir, brokers.FreePort, 1<<20)
	if err != nil {
		return err
	}
	s.later(func() error {
		server.Stop()
		return nil
	})
	nc, err := natsbroker.Connect(server.URL())
	if err != nil {
		return err
	}
	s.later(func() error {
		nc.Close()
		return nil
	})
	if s.js, err = jetstream.New(nc); err != nil {
		return err
	}
	for topic, stream := range streams {
		if _, err := s.js.CreateStream(ctx, jetstream.StreamConfig{Name: stream, Subjects: []string{topic}, MaxAge: keep / 3}); err != nil {
			return err
		}
	}
	return nil
}

func (s *Shop) later(end func() error) { s.closers = append(s.closers, end) }

// Close stops the servers and deletes all files. Call it after Run has returned.
func (s *Shop) Close() error {
	var errs []error
	for _, end := range slices.Backward(s.closers) {
		errs = append(errs, end())
	}
	return errors.Join(errs...)
}

// A job is a function that runs beside the workers.
type job func(context.Context) error

// Run implements worker.Runner. An error after the end of ctx comes from that end.
func (j job) Run(ctx context.Context) error {
	if err := j(ctx); ctx.Err() == nil {
		return err
	}
	return nil
}

// Run runs the shop until ctx ends. It calls serve when the first orders have gone wrong; serve
// must return when its context ends. say gets a line for each repair that has worked.
func (s *Shop) Run(ctx context.Context, serve func(context.Context) error, say func(line string)) error {
	return worker.RunAll(ctx, append(s.runners, job(func(ctx context.Context) error {
		if err := s.goWrong(ctx); err != nil {
			return err
		}
		return worker.RunAll(ctx, job(serve), job(s.keepOrdering), job(s.keepTidy), job(func(ctx context.Context) error {
			return s.reportRepairs(ctx, say)
		}))
	}))...)
}

// Charges returns the provider's page, on which a person looks a charge up by its idempotency key.
func (s *Shop) Charges() http.Handler { return http.HandlerFunc(s.provider.search) }
