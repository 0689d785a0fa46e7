package effects_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/trips"
	"github.com/yekbar-go/yekbar/worker"
)

// effectName is the name of the effect that charges cards.
const effectName = "charge"

// concurrency is how many calls a process makes at the same time.
const concurrency = 16

// A service charges cards for orders. JSON carries it to another process.
type service struct {
	Driver  string // see package drivers
	DSN     string
	PGX     bool   // it uses pgxstore instead of sqlstore
	Bank    string // the bank's URL
	Mistake mistake
	// TakesOnce: its worker looks for no more charges when it has taken one. A test needs
	// that to move the clock while the worker runs, which would otherwise renew its lease.
	TakesOnce bool
	// Connections is the size of its pool. 0: the driver's default.
	Connections int

	trips *trips.Counter // counts the round trips of pgxstore; may be nil
}

// A onceStore is the store of a service with TakesOnce.
type onceStore struct {
	whole.Store[tx]
	taken bool
}

func (s *onceStore) TakeDue(ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
	if s.taken {
		return nil, nil
	}
	due, err := s.Store.TakeDue(ctx, consumer, limit, lease)
	s.taken = len(due) > 0
	return due, err
}

// A tx is a transaction of any store.
type tx struct {
	own  any // *sql.Tx or pgx.Tx
	exec func(ctx context.Context, text string) error
}

// withTx returns a store whose transactions are of type tx.
func withTx[T any](s yekbar.Store[T], exec func(ctx context.Context, t T, text string) error) yekbar.Store[tx] {
	return yekbar.MapTx(s, func(_ context.Context, t T) (tx, error) {
		return tx{t, func(ctx context.Context, text string) error { return exec(ctx, t, text) }}, nil
	}, func(t tx) (T, error) { return t.own.(T), nil })
}

// connect opens a store with connections of its own. The caller must call end.
func (s service) connect(ctx context.Context) (store yekbar.Store[tx], end func(), err error) {
	if s.PGX {
		pool, err := s.newPool(ctx)
		if err != nil {
			return nil, nil, err
		}
		return withTx(pgxstore.New(pool, pgxstore.Config{}), func(ctx context.Context, t pgx.Tx, text string) error {
			_, err := t.Exec(ctx, text)
			return err
		}), pool.Close, nil
	}
	d, ok := drivers.Find(s.Driver)
	if !ok {
		return nil, nil, fmt.Errorf("there is no driver %q", s.Driver)
	}
	db, err := sqlstore.Open(d.SQL, s.DSN)
	if err != nil {
		return nil, nil, err
	}
	db.SetMaxOpenConns(s.Connections)
	db.SetMaxIdleConns(2 * concurrency) // with the default of two, most time goes into connecting
	return withTx(sqlstore.New(db, d.Dialect, sqlstore.Config{}), func(ctx context.Context, t *sql.Tx, text string) error {
		_, err := t.ExecContext(ctx, text)
		return err
	}), func() { _ = db.Close() }, nil
}

func (s service) newPool(ctx context.Context) (*pgxpool.Pool, error) {
	c, err := pgxpool.ParseConfig(s.DSN)
	if err != nil {
		return nil, err
	}
	c.MaxConns = cmp.Or(int32(s.Connections), c.MaxConns)
	if dial := c.ConnConfig.DialFunc; s.trips != nil {
		c.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return s.trips.Conn(conn), nil
		}
	}
	pgxstore.Guard(c)
	return pgxpool.NewWithConfig(ctx, c)
}

// open connects and creates the effect. The caller must call end.
func (s service) open(ctx context.Context, then effect.ThenFunc[tx], c effect.Config) (store yekbar.Store[tx], charges *effect.Effect[tx], end func(), err error) {
	store, end, err = s.connect(ctx)
	if err != nil {
		return nil, nil, nil, err
	}
	if s.TakesOnce {
		store = &onceStore{Store: whole.Of(store)}
	}
	p := parts{store, s.charge(effect.HTTPClient(newClient())), then}
	if s.Mistake != "" {
		s.spoil(&p)
	}
	charges, err = effect.New(effectName, p.store, p.do, p.then, c)
	return p.store, charges, end, err
}

func newClient() *http.Client {
	return &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: concurrency}}
}

// charge returns a DoFunc that calls the bank.
func (s service) charge(client *http.Client) effect.DoFunc {
	return func(ctx context.Context, c *effect.Call) ([]byte, error) {
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, s.Bank, strings.NewReader(c.ID))
		if err != nil {
			return nil, yekbar.Permanent(err)
		}
		r.Header.Set("Idempotency-Key", c.Key)
		response, err := client.Do(r)
		if err != nil {
			return nil, err
		}
		answer, err := io.ReadAll(response.Body)
		return answer, errors.Join(err, response.Body.Close())
	}
}

const workerRole = "worker"

// runWorker charges cards until the process is killed.
func runWorker(ctx context.Context, s service, _ <-chan string) error {
	_, charges, end, err := s.open(ctx, nil, effect.Config{})
	if err != nil {
		return err
	}
	defer end()
	return perform(ctx, charges)
}

// perform runs a worker until ctx ends.
func perform(ctx context.Context, charges *effect.Effect[tx]) error {
	w, err := newWorker(charges, concurrency)
	if err != nil {
		return err
	}
	return w.Run(ctx)
}

func newWorker(charges *effect.Effect[tx], atOnce int) (*worker.Worker, error) {
	return charges.Worker(worker.Config{Concurrency: atOnce, Logger: slog.New(slog.DiscardHandler)})
}
