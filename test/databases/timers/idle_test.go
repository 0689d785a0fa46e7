package timers_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"modernc.org/sqlite"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// A countingSQLite is a connector whose connections prepare and count each statement.
type countingSQLite struct {
	path       string
	statements atomic.Int64
}

func (*countingSQLite) Driver() driver.Driver { return &sqlite.Driver{} }

func (c *countingSQLite) Connect(context.Context) (driver.Conn, error) {
	conn, err := c.Driver().Open(c.path)
	return countingConn{conn, &c.statements}, err
}

type countingConn struct {
	driver.Conn
	statements *atomic.Int64
}

func (c countingConn) Prepare(text string) (driver.Stmt, error) {
	c.statements.Add(1)
	return c.Conn.Prepare(text)
}

// idleStatements counts the statements of a service in ten idle minutes of virtual time. add adds a
// part, and returns the handler of a consumer, which gets some messages before that time.
func idleStatements(t *testing.T, add func(*service.Service[*sql.Tx]) yekbar.Handler[*sql.Tx]) (n int64) {
	synctest.Test(t, func(t *testing.T) {
		counter := &countingSQLite{path: filepath.Join(t.TempDir(), "idle.db")}
		db := sql.OpenDB(sqlstore.Guard(counter))
		defer db.Close()
		db.SetMaxOpenConns(1)
		store := sqlstore.New(db, sqlstore.SQLite, sqlstore.Config{})
		must.Succeed(t, store.Migrate(t.Context()))

		events := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
		app := service.New(store, service.Config{Logger: slog.New(slog.DiscardHandler)})
		app.Consume("sessions", events.Source("events"), add(app))

		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- app.Run(ctx) }()
		defer func() {
			stop()
			must.Succeed(t, <-ended)
		}()

		for i := range 10 {
			must.Succeed(t, events.Publisher().Publish(ctx, []*yekbar.Message{{Topic: "events", ID: fmt.Sprint("m", i)}}))
		}
		yekbartest.Wait(t, app)
		wait.For(ctx, time.Minute)

		before := counter.statements.Load()
		wait.For(ctx, 10*time.Minute)
		n = counter.statements.Load() - before
	})
	return n
}

func TestWaitingTimersCostNoMoreThanAnIdleEffect(t *testing.T) {
	withEffect := idleStatements(t, func(app *service.Service[*sql.Tx]) yekbar.Handler[*sql.Tx] {
		app.Effect("idle", func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }, nil)
		return func(context.Context, *sql.Tx, *yekbar.Message) error { return nil }
	})
	withTimers := idleStatements(t, func(app *service.Service[*sql.Tx]) yekbar.Handler[*sql.Tx] {
		idle := app.Timer("idle", func(context.Context, *sql.Tx, *yekbar.Message) error { return errors.New("too early") })
		return func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
			return idle.Set(ctx, tx, m.ID, time.Hour, nil)
		}
	})

	t.Logf("%d statements with timers, %d with an effect", withTimers, withEffect)
	if withTimers > withEffect || withTimers == 0 {
		t.Errorf("the idle service has sent %d statements with timers, want no more than the %d with an effect", withTimers, withEffect)
	}
}
