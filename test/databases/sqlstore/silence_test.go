package sqlstore_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// forEver is longer than any of the stores' time limits, and shorter than those of the drivers.
const forEver = 100 * time.Second

// A silentCase has a store with a pool of one connection, which goes through a proxy.
type silentCase struct {
	idleClient
	proxy *proxy.Proxy
	db    *sql.DB
}

// allAtOnce runs subtests that mostly wait. t.Parallel would run only a few at a time.
func allAtOnce(t *testing.T, setups []string, test func(t *testing.T, setup string)) {
	var all sync.WaitGroup
	for _, setup := range setups {
		all.Go(func() { t.Run(setup, func(t *testing.T) { test(t, setup) }) })
	}
	all.Wait()
}

var silentSetups = []string{"pgxstore", "pgx", "pq", "mysql"}

func newSilentCase(t *testing.T, setup string) silentCase {
	p := proxy.Start(t, idleDriver(t, setup).Migrated().URL(t))
	c := openIdleClient(t, setup, p.URL())
	t.Cleanup(p.CutAll)
	db, _, _ := c.Database()
	return silentCase{c, p, db}
}

func (c silentCase) read(ctx context.Context) error {
	_, _, err := c.Paused(ctx, "test")
	return err
}

// wantGivenUp checks that work fails by itself, and that its place in the pool comes free.
func (c silentCase) wantGivenUp(t *testing.T, work func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), forEver)
	defer cancel()

	failed := make(chan error, 1)
	go func() { failed <- work() }()
	select {
	case err := <-failed:
		if err == nil {
			t.Fatal("it has succeeded without an answer")
		}
	case <-ctx.Done():
		t.Fatal("it still waits for the silent server")
	}

	c.proxy.Speak()
	noError(t, c.read(ctx))
}

func TestSilentStatementIsGivenUp(t *testing.T) {
	t.Parallel()
	for name, work := range map[string]func(silentCase, context.Context) error{
		"a query of the store": silentCase.read,
		"a statement of the user": func(c silentCase, ctx context.Context) error {
			_, err := c.db.ExecContext(ctx, "SELECT 1")
			return err
		},
		"the user's BEGIN": func(c silentCase, ctx context.Context) error {
			_, err := c.db.BeginTx(ctx, nil)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			allAtOnce(t, silentSetups, func(t *testing.T, setup string) {
				c := newSilentCase(t, setup)
				noError(t, c.read(t.Context()))
				c.proxy.Silence()

				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				c.wantGivenUp(t, func() error { return work(c, ctx) })
			})
		})
	}
}

func TestSilentRowsAreGivenUp(t *testing.T) {
	t.Parallel()
	c := newSilentCase(t, "pq")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	rows, err := c.db.QueryContext(ctx, "SELECT repeat('x', 1000000) FROM generate_series(1, 100)")
	noError(t, err)
	c.proxy.Silence()
	cancel()
	c.wantGivenUp(t, func() error {
		defer rows.Close()
		for rows.Next() {
		}
		return rows.Err()
	})
}

func TestSilentCommitOfAQueueTableIsGivenUp(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	allAtOnce(t, silentSetups, func(t *testing.T, setup string) {
		c := newSilentCase(t, setup)
		c.proxy.Arm(proxy.Fault{On: proxy.Commit, Do: proxy.SilentBefore})
		c.wantGivenUp(t, func() error { return c.publish(t) })
	})
}

func TestSilentLoginIsGivenUp(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	allAtOnce(t, silentSetups, func(t *testing.T, setup string) {
		c := newSilentCase(t, setup)
		c.proxy.Silence()
		c.wantGivenUp(t, func() error { return c.read(t.Context()) })
	})
}

// Each round trip takes longer than a dial may, or the ping of sqlstore.
func TestSlowServerStillWorks(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	allAtOnce(t, silentSetups, func(t *testing.T, setup string) {
		c := newSilentCase(t, setup)
		c.proxy.SetLatency(5500 * time.Millisecond)
		noError(t, c.db.PingContext(t.Context()))
		wait.For(t.Context(), longIdle)
		noError(t, c.db.PingContext(t.Context()))
	})
}

// longIdle is a time in the pool after which a connection gets a ping.
const longIdle = 6 * time.Second

// A NAT forgets all connections. They must not cost one call each.
func TestSilentIdleConnectionsAreReplaced(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	allAtOnce(t, silentSetups, func(t *testing.T, setup string) {
		const connections = 12
		c := newSilentCase(t, setup)
		if setup == "pgxstore" { // even a pool without our time limits
			pool := must.Get(pgxpool.New(t.Context(), fmt.Sprint(c.proxy.URL(), "&pool_max_conns=", connections)))
			t.Cleanup(pool.Close)
			c.idleClient = idleClientOf(pgxstore.New(pool, pgxstore.Config{}), pgx.Tx.Exec)
			c.db, _, _ = c.Database()
		} else {
			c.db.SetMaxOpenConns(connections)
			c.db.SetMaxIdleConns(connections)
		}

		var open []*sql.Conn
		for range connections {
			open = append(open, must.Get(c.db.Conn(t.Context())))
		}
		for _, conn := range open {
			noError(t, conn.Close())
		}
		c.proxy.Silence()
		c.proxy.Speak()
		wait.For(t.Context(), longIdle)

		var err error
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			err = c.read(ctx)
			cancel()
		}
		noError(t, err)
	})
}

func TestListenTellsSilentFromQuiet(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	c := newSilentCase(t, "pgxstore")
	listener := c.OutboxQueue().(outboxtable.Listener)

	secondPing := c.proxy.Arm(proxy.Fault{On: proxy.Contains("ping"), Pass: 1, Do: proxy.SilentBefore})
	c.wantGivenUp(t, func() error { return listener.Listen(t.Context(), func() {}) })
	select {
	case <-secondPing.Fired():
	default:
		t.Error("it has given up a connection that was only quiet")
	}
}

// A process vanishes while its handlers wait for one row. Only the first of them may get the row.
func TestVanishedHandlersDoNotTakeTurns(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	allAtOnce(t, idleSetups, func(t *testing.T, setup string) {
		const handlers, update = 3, "UPDATE stock SET units = units + 1"
		d := idleDriver(t, setup)
		url := d.URL(t)
		noError(t, openIdleClient(t, setup, url).Migrate(t.Context()))
		if strings.Contains(setup, "PgBouncer") {
			d = drivers.Named(t, "pq") // it prepares no statements
		}
		d = d.On(func(testing.TB) string { return url })
		db := d.Open(t, d.DSN(t), false)
		must.Get(db.Exec("CREATE TABLE stock (units INT)"))
		must.Get(db.Exec("INSERT INTO stock VALUES (0)"))
		first := must.Get(db.Begin())
		must.Get(first.Exec(update))

		p := proxy.Start(t, url)
		for i := range handlers {
			c := openIdleClient(t, setup, p.URL())
			go c.run(t.Context(), update, sqlClaim(fmt.Sprint(i))...) //nolint:errcheck // it fails, at the latest when the proxy cuts its connection
		}
		t.Cleanup(p.CutAll)
		noError(t, drivers.Blocked(d.Dialect, db)(t.Context(), handlers))
		p.Silence()
		noError(t, first.Commit())

		// Each turn takes 25 s, by the server's timers.
		ctx, cancel := context.WithTimeout(t.Context(), 48*time.Second)
		defer cancel()
		began := time.Now()
		_, err := db.ExecContext(ctx, update)
		noError(t, err)
		t.Logf("the row was locked for %v", time.Since(began).Round(time.Second))
	})
}
