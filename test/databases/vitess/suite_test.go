package vitess_test

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage/storetest"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

func TestStoreSuiteOnAShard(t *testing.T) {
	runSuite(t, []string{"shop:-80", "shop:80-"}, servers.Keyspace{Name: "shop", Shards: twoShards, VSchema: byTenant})
}

func TestStoreSuiteOnAnUnshardedKeyspace(t *testing.T) {
	runSuite(t, []string{"a", "b"}, servers.Keyspace{Name: "a", Shards: []string{"0"}}, servers.Keyspace{Name: "b", Shards: []string{"0"}})
}

// runSuite gives each check one of the targets, with new tables.
func runSuite(t *testing.T, targets []string, keyspaces ...servers.Keyspace) {
	c, free := cluster{servers.StartVitess(t, servers.Options{Steady: true}, keyspaces...)}, make(chan string, len(targets))
	for _, target := range targets {
		free <- target
	}
	var taken sync.Map // by check, because one may run again with another pool
	withPool := func(connections int) func(testing.TB) *storetest.Instance[*sql.Tx] {
		return func(t testing.TB) *storetest.Instance[*sql.Tx] {
			held, _ := taken.Load(t.Name())
			target, again := held.(string)
			if !again {
				target = <-free
				taken.Store(t.Name(), target)
				t.Cleanup(func() { free <- target })
			}
			c.empty(t, target)
			// Vitess reads all tables again after each change of one, which is slow.
			direct := c.direct(t, target)
			must.Succeed(t, direct.Migrate(t.Context()), direct.InstallOutboxSQL(t.Context()))
			db := c.open(t, target)
			db.SetMaxOpenConns(connections)
			instance := drivers.Named(t, "MySQL").Instance(t, db, drivers.MariaDSN(t, c.Behind(target)), sqlstore.Config{})
			instance.OutboxSQL = callOutboxAdd
			return instance
		}
	}
	storetest.Run(t, storetest.Fixture[*sql.Tx]{Dialect: "mariadb", New: withPool(8), NewSingle: withPool(1)})
}

// callOutboxAdd has no arguments, because Vitess can't prepare a CALL. The suite's texts have no quote.
func callOutboxAdd(ctx context.Context, tx *sql.Tx, topic, key, payload, options string) error {
	_, err := tx.ExecContext(ctx, fmt.Sprintf("CALL yekbar_outbox_add('%s', '%s', '%s', '%s')", topic, key, payload, options))
	return err
}

const lease = 2 * time.Second

// TestKills kills worker processes. Their broker is a queue table on another shard.
func TestKills(t *testing.T) {
	c := start(t, nil)
	emptied := func(target string) func(testing.TB) string {
		return func(t testing.TB) string {
			c.empty(t, target)
			return c.Target(target)
		}
	}
	queue := brokersuite.Fixture{Shared: emptied("shop:-80"), Lease: lease, Prepare: func(t testing.TB, url string) brokersuite.Subscription {
		return brokersuite.Subscription{SourceURL: url, Topic: "orders", Publisher: queuePublisher(c.site(t, "shop:-80").db)}
	}}
	eachTarget(t, func(t *testing.T, target string) { brokersuite.RunKills(t, queue, killedStore(emptied(target))) })
}

func killedStore(newDatabase func(testing.TB) string) brokersuite.Store {
	store := brokersuite.SQL("Vitess", sqlstore.MariaDB, newDatabase, func(url string, _ func()) (*sql.DB, error) { return openURL(url) })
	open := store.Open
	store.Open = func(ctx context.Context, url string, committing func()) (*brokersuite.Database, error) {
		db, err := open(ctx, url, committing)
		if err != nil {
			return nil, err
		}

		newConsumer := db.Consumer
		db.Consumer = func(h brokersuite.Handler, c yekbar.Config) (worker.Processor, error) {
			c.CheckTenant = anyTenant
			return newConsumer(h, c)
		}
		return db, nil
	}
	return store
}

// anyTenant is the CheckTenant of messages that are for every shard.
func anyTenant(context.Context, *yekbar.Message) error { return nil }

func openURL(url string) (*sql.DB, error) {
	return sqlstore.Open("mysql", must.Get(servers.MariaDBConfig(url)).FormatDSN())
}

func queuePublisher(db *sql.DB) *sqlbroker.Publisher {
	return must.Get(sqlbroker.NewPublisher(must.Get(sqlbroker.New(db, schema.MariaDB, sqlbroker.Config{})), sqlbroker.PublisherConfig{}))
}

// openQueue leaves its pool open until the process ends.
func openQueue(ctx context.Context, url string) (broker.Source, error) {
	b := must.Get(sqlbroker.New(must.Get(openURL(url)), schema.MariaDB, sqlbroker.Config{}))
	return sqlbroker.NewSource(ctx, b, sqlbroker.SourceConfig{Queue: "orders", Lease: lease})
}
