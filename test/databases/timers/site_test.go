// Package timers_test tests whole services with timers on real databases, and the calls of
// yekbartest that wait for them.
package timers_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/yekbartest"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

// A site is a new database and a broker in memory, for the processes of a service.
type site struct {
	*testing.T
	driver drivers.Driver
	db     *sql.DB // for the test's own statements
	broker *membroker.Broker

	// A test may change these before it makes a process.
	dsn       string
	isolation sql.IsolationLevel

	mu   sync.Mutex
	sent int
	log  []string // warnings and errors
}

// pgxStore stands for pgxstore among the drivers of sqlstore.
const pgxStore = "pgxstore"

// eachStore runs a test with pgxstore, and with sqlstore on each database.
func eachStore(t *testing.T, test func(s *site)) {
	t.Parallel()
	t.Run(pgxStore, func(t *testing.T) {
		t.Parallel()
		d := drivers.Named(t, "pgx").Migrated()
		d.Name = pgxStore
		test(newSite(t, d))
	})
	drivers.EachWithMySQL(t, func(t *testing.T, d drivers.Driver) { test(newSite(t, d.Migrated())) })
}

func newSite(t *testing.T, d drivers.Driver) *site {
	s := &site{T: t, driver: d, dsn: d.DSN(t), broker: membroker.New(membroker.Config{Capabilities: membroker.Typical()})}
	s.db = d.Open(t, s.dsn, true)
	must.Succeed(t, sqlstore.New(s.db, d.Dialect, sqlstore.Config{}).Migrate(t.Context()))
	return s
}

// A process is a service with a pool of its own. Its transactions are a pgx.Tx or an *sql.Tx.
type process struct {
	*service.Service[any]
	store yekbar.Store[any]
}

func (s *site) newProcess() process {
	store := s.openStore()
	log := slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{Level: slog.LevelWarn}))
	return process{service.New(store, service.Config{Logger: log}), store}
}

func (s *site) openStore() yekbar.Store[any] {
	if s.driver.Name != pgxStore {
		db := s.driver.Open(s.T, s.dsn, true)
		db.SetMaxIdleConns(20) // with the default of two, most time goes into connecting
		return untyped(sqlstore.New(db, s.driver.Dialect, sqlstore.Config{Isolation: s.isolation}))
	}

	pool, err := pgxstore.Open(s.Context(), s.dsn+"&pool_max_conns=20")
	must.Succeed(s, err)
	s.Cleanup(pool.Close)

	var c pgxstore.Config
	if s.isolation != sql.LevelDefault {
		c.Isolation = pgx.TxIsoLevel(strings.ToLower(s.isolation.String()))
	}
	return untyped(pgxstore.New(pool, c))
}

func untyped[Tx any](store yekbar.Store[Tx]) yekbar.Store[any] {
	return yekbar.MapTx(store, func(_ context.Context, tx Tx) (any, error) { return tx, nil }, func(tx any) (Tx, error) { return tx.(Tx), nil })
}

// exec executes a statement in a transaction of a process.
func exec(ctx context.Context, tx any, format string, args ...any) (err error) {
	switch tx := tx.(type) {
	case pgx.Tx:
		_, err = tx.Exec(ctx, fmt.Sprintf(format, args...))
	case *sql.Tx:
		_, err = tx.ExecContext(ctx, fmt.Sprintf(format, args...))
	}
	return err
}

// commit runs fn in a transaction, as an HTTP handler does. It repeats fn after a conflict.
func (p process) commit(ctx context.Context, fn func(ctx context.Context, tx any) error) error {
	for {
		if err := p.store.InTx(ctx, fn); !errors.Is(err, yekbar.ErrTransient) {
			return err
		}
	}
}

// run starts services, and waits until they are idle.
func (s *site) run(services ...yekbartest.Service) {
	s.Helper()
	for _, app := range services {
		ended := make(chan error, 1)
		go func() { ended <- app.Run(s.Context()) }()
		s.Cleanup(func() { must.Succeed(s, <-ended) })
	}
	yekbartest.Wait(s, services...)
}

// publish sends a message with a new ID.
func (s *site) publish(topic, key, payload string) error {
	s.mu.Lock()
	s.sent++
	m := &yekbar.Message{Topic: topic, ID: fmt.Sprint("m", s.sent), OrderingKey: key, Payload: []byte(payload)}
	s.mu.Unlock()

	return s.broker.Publisher().Publish(s.Context(), []*yekbar.Message{m})
}

func (s *site) execute(statements ...string) {
	s.Helper()
	for _, statement := range statements {
		_, err := s.db.ExecContext(s.Context(), statement)
		must.Succeed(s, err)
	}
}

func (s *site) number(query string) (n int) {
	s.Helper()
	must.Succeed(s, s.db.QueryRowContext(s.Context(), query).Scan(&n))
	return n
}

// held returns the parked and dead messages of all consumers.
func (s *site) held(p process) (all []string) {
	s.Helper()
	for h, err := range whole.Backend(p.store).Held(s.Context(), yekbar.HeldFilter{}) {
		must.Succeed(s, err)
		all = append(all, fmt.Sprintf("%s/%s: %s %s %q", h.Consumer, h.MessageID, h.State, h.Reason, h.Errors))
	}
	return all
}

// Write gets the warnings and errors of the processes.
func (s *site) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log = append(s.log, string(line))
	return len(line), nil
}

// wantCalmLog fails if the log has a warning or an error without one of the expected texts.
func (s *site) wantCalmLog(expected ...string) {
	s.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, line := range s.log {
		if !slices.ContainsFunc(expected, func(text string) bool { return strings.Contains(line, text) }) {
			s.Errorf("the log has: %s", line)
		}
	}
}
