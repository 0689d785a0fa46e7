package effects_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"net"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/lib/pq"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/trips"
)

// A wallet is a service on PostgreSQL with one account. Its handlers change the balance, and then
// plan a payout.
type wallet struct {
	testing.TB
	admin   *sql.DB // the test's own connections
	counter trips.Counter

	store   yekbar.Store[tx]
	payouts *effect.Effect[tx]
	outbox  *outbox.Outbox[tx]

	// ownTx runs fn in a transaction that is not the store's, as hand-written code does.
	ownTx func(ctx context.Context, fn func(context.Context, tx) error) error
}

// walletClients are the ways in which a wallet can reach PostgreSQL.
var walletClients = []string{"pgxstore", "sqlstore-pgx", "sqlstore-pq"}

type walletConfig struct {
	client      string // one of walletClients
	url         string // of an empty database
	through     string // the URL for the wallet's own connections; "": url
	pooled      bool   // the URL is that of PgBouncer
	connections int    // 0: one
	links       bool
	claimWait   time.Duration
}

const withdraw = "UPDATE accounts SET balance = balance - $1 WHERE id = 1"

func openWallet(t testing.TB, c walletConfig) *wallet {
	t.Helper()
	if c.through == "" {
		c.through = c.url
	}
	c.connections = max(c.connections, 1)

	// Without arguments lib/pq prepares nothing, so it works behind PgBouncer too.
	w := &wallet{TB: t, admin: drivers.Named(t, "pq").Open(t, c.url, false)}
	migrator := sqlstore.New(drivers.Named(t, "pgx").Open(t, c.url+"&default_query_exec_mode=exec", true), sqlstore.PostgreSQL, sqlstore.Config{})
	w.must(migrator.Migrate(t.Context()))
	w.exec("CREATE TABLE accounts (id integer PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0))")
	w.exec("INSERT INTO accounts VALUES (1, 1000000)")

	if c.client == "pgxstore" {
		w.connectPgx(c)
	} else {
		w.connectSQL(c)
	}

	var err error
	pay := func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }
	w.payouts, err = effect.New("payout", w.store, pay, nil, effect.Config{Consumer: yekbar.Config{ClaimWait: c.claimWait}})
	w.must(err)
	w.outbox, err = outbox.New(w.store, outbox.Config{})
	w.must(err)
	return w
}

func (w *wallet) connectPgx(c walletConfig) {
	config := w.pgxConfig(c)
	config.MaxConns = int32(c.connections)
	pgxstore.Guard(config)
	pool, err := pgxpool.NewWithConfig(w.Context(), config)
	w.must(err)
	w.Cleanup(pool.Close)

	w.store = withTx(pgxstore.New(pool, pgxstore.Config{Links: c.links}), func(ctx context.Context, t pgx.Tx, text string) error {
		return execute(ctx, tx{own: t}, text)
	})
	w.ownTx = func(ctx context.Context, fn func(context.Context, tx) error) error {
		return pgx.BeginFunc(ctx, pool, func(t pgx.Tx) error { return fn(ctx, tx{own: t}) })
	}
}

func (w *wallet) connectSQL(c walletConfig) {
	db := sql.OpenDB(sqlstore.Guard(w.connector(c)))
	w.Cleanup(func() { _ = db.Close() })
	db.SetMaxOpenConns(c.connections)
	db.SetMaxIdleConns(c.connections)

	store := sqlstore.New(db, sqlstore.PostgreSQL, sqlstore.Config{Links: c.links})
	w.store = withTx(store, func(ctx context.Context, t *sql.Tx, text string) error {
		return execute(ctx, tx{own: t}, text)
	})
	w.ownTx = func(ctx context.Context, fn func(context.Context, tx) error) error {
		t, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		if err := fn(ctx, tx{own: t}); err != nil {
			_ = t.Rollback() // err says more
			return err
		}
		return t.Commit()
	}
}

func (w *wallet) connector(c walletConfig) driver.Connector {
	if c.client == "sqlstore-pgx" {
		return stdlib.GetConnector(*w.pgxConfig(c).ConnConfig)
	}

	// Otherwise lib/pq prepares in one round trip and executes in the next. Outside of a
	// transaction, PgBouncer may give the second one to another server connection.
	if c.pooled {
		c.through += "&binary_parameters=yes"
	}
	connector, err := pq.NewConnector(c.through)
	w.must(err)
	connector.Dialer(countingDialer{&w.counter})
	return connector
}

func (w *wallet) pgxConfig(c walletConfig) *pgxpool.Config {
	config, err := pgxpool.ParseConfig(c.through)
	w.must(err)
	config.ConnConfig.DialFunc = countingDialer{&w.counter}.DialContext
	if c.pooled {
		config.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	}
	return config
}

// A countingDialer opens connections whose round trips are counted, for pgx and lib/pq.
type countingDialer struct{ counter *trips.Counter }

func (d countingDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return d.counter.Conn(conn), nil
}

func (d countingDialer) Dial(network, address string) (net.Conn, error) {
	return d.DialContext(context.Background(), network, address)
}

func (d countingDialer) DialTimeout(network, address string, _ time.Duration) (net.Conn, error) {
	return d.Dial(network, address)
}

// execute is tx.exec with arguments.
func execute(ctx context.Context, in tx, text string, args ...any) (err error) {
	switch own := in.own.(type) {
	case pgx.Tx:
		_, err = own.Exec(ctx, text, args...)
	case *sql.Tx:
		_, err = own.ExecContext(ctx, text, args...)
	}
	return err
}

// inTx runs fn in a transaction of the store.
func (w *wallet) inTx(ctx context.Context, fn func(context.Context, tx) error) error {
	return w.store.InTx(ctx, fn)
}

func (w *wallet) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *wallet) exec(text string) {
	w.Helper()
	_, err := w.admin.ExecContext(w.Context(), text)
	w.must(err)
}

func (w *wallet) number(text string) (n int) {
	w.Helper()
	w.must(w.admin.QueryRowContext(w.Context(), text).Scan(&n))
	return n
}

func (w *wallet) wantRows(table string, want int) {
	w.Helper()
	if got := w.number("SELECT count(*) FROM " + table); got != want {
		w.Errorf("%s has %d rows, want %d", table, got, want)
	}
}
