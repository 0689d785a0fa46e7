// Package vitess_test runs Yekbar on a real Vitess. Tests that need it are long: run them with
// make test-long PART=vitess. No DSN has an option for Vitess, unless a test says so.
package vitess_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/operator/dbadmin"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(brokersuite.Main(m, openQueue, killedStore(nil))) }

// With the vindex xxhash, these tenants live on the shards -80 and 80-.
const low, high = "tenant02", "tenant01"

const (
	createLedger = "CREATE TABLE ledger (n BIGINT AUTO_INCREMENT PRIMARY KEY, tenant VARBINARY(99), id VARBINARY(99), KEY (tenant, id))"
	byTenant     = `{"sharded": true, "vindexes": {"by_tenant": {"type": "xxhash"}, "by_number": {"type": "hash"}}, "tables": {
		"ledger": {"column_vindexes": [{"column": "tenant", "name": "by_tenant"}]},
		"numbered": {"column_vindexes": [{"column": "tenant", "name": "by_number"}]}}}`
)

var twoShards, fourShards = []string{"-80", "80-"}, []string{"-40", "40-80", "80-c0", "c0-"}

// A cluster has the unsharded keyspace main, and the keyspace shop with two shards.
type cluster struct{ *servers.Vitess }

// start starts a cluster with these flags of vtcombo. Each shard has the table ledger.
func start(t *testing.T, flags map[string]string) cluster {
	t.Parallel()
	c := cluster{servers.StartVitess(t, servers.Options{Settings: flags},
		servers.Keyspace{Name: "main", Shards: []string{"0"}}, servers.Keyspace{Name: "shop", Shards: twoShards, VSchema: byTenant})}
	for _, target := range []string{"main", "shop:-80", "shop:80-"} {
		must.Get(c.behind(t, target).Exec(createLedger))
	}
	return c
}

// eachTarget runs a test without a shard target, and then with one.
func eachTarget(t *testing.T, run func(t *testing.T, target string)) {
	for _, target := range []string{"main", "shop:80-"} {
		t.Run(target, func(t *testing.T) { run(t, target) })
	}
}

func open(t testing.TB, url string, guarded bool) *sql.DB {
	return drivers.Named(t, "MySQL").Open(t, drivers.MariaDSN(t, url), guarded)
}

func (c cluster) open(t testing.TB, target string) *sql.DB { return open(t, c.Target(target), true) }

// behind returns a pool that bypasses Vitess.
func (c cluster) behind(t testing.TB, target string) *sql.DB {
	return open(t, c.Behind(target), false)
}

// direct returns a store that bypasses Vitess.
func (c cluster) direct(t testing.TB, target string) *sqlstore.Store {
	return sqlstore.New(open(t, c.Behind(target), true), sqlstore.MariaDB, sqlstore.Config{})
}

// empty drops all tables and procedures of a shard.
func (c cluster) empty(t testing.TB, target string) {
	db := c.behind(t, target)
	if tables := column(t, db, "SHOW TABLES"); len(tables) > 0 {
		must.Get(db.Exec("DROP TABLE " + strings.Join(tables, ", ")))
	}
	for _, name := range column(t, db, "SELECT routine_name FROM information_schema.routines WHERE routine_schema = DATABASE()") {
		must.Get(db.Exec("DROP PROCEDURE " + name))
	}
}

func column(t testing.TB, db *sql.DB, query string, args ...any) (values []string) {
	t.Helper()
	must.Succeed(t, dbadmin.EachRow(t.Context(), db, query, func(row []string) { values = append(values, row[0]) }, args...))
	return values
}

func number(t testing.TB, db *sql.DB, query string, args ...any) (n int) {
	t.Helper()
	must.Succeed(t, db.QueryRow(query, args...).Scan(&n))
	return n
}

// A site is a migrated store on one target.
type site struct {
	*sqlstore.Store
	db, routed *sql.DB
}

func (c cluster) site(t testing.TB, target string) site {
	return c.siteOver(t, c.open(t, target), sqlstore.Config{})
}

func (c cluster) siteOver(t testing.TB, db *sql.DB, config sqlstore.Config) site {
	s := site{sqlstore.New(db, sqlstore.MariaDB, config), db, c.open(t, "shop")}
	must.Succeed(t, s.Migrate(t.Context()))
	return s
}

// consumer makes one attempt for each call.
func (s site) consumer(h yekbar.Handler[*sql.Tx]) *yekbar.Consumer[*sql.Tx] {
	return must.Get(yekbar.NewConsumer("books", s.Store, h, yekbar.Config{Retry: yekbar.Backoff{Tries: 1}}))
}

// rows counts a message's rows as the rest of an application would: routed by the tenant.
func (s site) rows(t testing.TB, m *yekbar.Message) (n int) {
	for _, table := range []string{"main.ledger", "shop.ledger"} {
		n += number(t, s.routed, "SELECT COUNT(*) FROM "+table+" WHERE tenant = ? AND id = ?", m.Subject, m.ID)
	}
	return n
}

// wantNothingStored delivers a message again, to a handler that works.
func (s site) wantNothingStored(t *testing.T, m *yekbar.Message) {
	t.Helper()
	r, err := s.consumer(book("ledger")).Process(t.Context(), m)
	if n := s.rows(t, m); err != nil || r.Outcome != yekbar.Applied || n != 1 {
		t.Errorf("the next delivery is %v, %v, and the message has %d rows; want it applied, with one row", r.Outcome, err, n)
	}
}

func message(tenant string) *yekbar.Message {
	return &yekbar.Message{ID: rand.Text(), Topic: "orders", Subject: tenant, Payload: []byte("x")}
}

// book returns a handler that adds a row to a table.
func book(table string) yekbar.Handler[*sql.Tx] {
	return func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO "+table+" (tenant, id) VALUES (?, ?)", m.Subject, m.ID)
		return err
	}
}

func newEffect(s *sqlstore.Store) *effect.Effect[*sql.Tx] {
	return must.Get(effect.New("charge", s, func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }, nil, effect.Config{}))
}

func wantError(t *testing.T, err, class error, words string) {
	t.Helper()
	if !errors.Is(err, class) || !strings.Contains(err.Error(), words) {
		t.Errorf("the error is %v; want %q with %q", err, class, words)
	}
}
