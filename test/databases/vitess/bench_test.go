package vitess_test

import (
	"database/sql"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A client has the consumer of one shard, and a tenant who lives there.
type client struct {
	*yekbar.Consumer[*sql.Tx]
	tenant string
}

// BenchmarkShards measures messages a second, and the statements that MySQL executes for each.
// The setups take turns on one MySQL server, which flushes InnoDB's log at each commit. A turn
// lasts a second, and has eight clients. The handler has one INSERT. On Vitess each tenant is checked.
func BenchmarkShards(b *testing.B) {
	keyspaces := []servers.Keyspace{
		{Name: "one", Shards: []string{"0"}, VSchema: byTenant}, {Name: "two", Shards: twoShards, VSchema: byTenant}, {Name: "four", Shards: fourShards, VSchema: byTenant},
	}
	c := cluster{servers.StartVitess(b, servers.Options{Fsync: true}, keyspaces...)}
	pool := func(url string) *sql.DB {
		db := drivers.Named(b, "MySQL").Open(b, drivers.MariaDSN(b, url)+"&interpolateParams=true", true)
		db.SetMaxIdleConns(clients)
		return db
	}
	newClient := func(url string, k *sqlstore.Keyspace, tenant string) client {
		s, config := c.siteOver(b, pool(url), sqlstore.Config{}), yekbar.Config{}
		must.Get(s.db.Exec(createLedger))
		if k != nil {
			config = checking(k, s.Store)
		}
		return client{must.Get(yekbar.NewConsumer("books", s.Store, book("ledger"), config)), tenant}
	}
	names, setups := []string{"plain MySQL"}, [][]client{{newClient(c.MySQL.URL(), nil, high)}}
	for _, keyspace := range keyspaces {
		k, tenants := must.Get(sqlstore.OpenKeyspace(b.Context(), pool(c.Target(keyspace.Name)), "ledger")), map[string]string{}
		for i := range 100 {
			tenants[must.Get(k.ShardOf(b.Context(), fmt.Sprint(i)))] = fmt.Sprint(i)
		}
		var shards []client
		for _, shard := range keyspace.Shards {
			shards = append(shards, newClient(c.Target(keyspace.Name+":"+shard), k, tenants[shard]))
		}
		names, setups = append(names, fmt.Sprint("Vitess, shards: ", len(shards))), append(setups, shards)
	}
	mysql := open(b, c.MySQL.URL(), false)
	executed := func() int {
		return number(b, mysql, "SELECT variable_value FROM performance_schema.global_status WHERE variable_name = 'Questions'")
	}
	for _, batch := range []int{1, 20} {
		b.Run(fmt.Sprint("batch=", batch), func(b *testing.B) {
			figures := make([]struct{ rates, ratios, statements []float64 }, len(setups))
			for round := 0; b.Loop(); round++ {
				for i, shards := range setups {
					f, before, began := &figures[i], executed(), time.Now()
					done := turn(b, shards, batch)
					f.rates = append(f.rates, done/time.Since(began).Seconds())
					f.ratios = append(f.ratios, f.rates[round]/figures[0].rates[round])
					f.statements = append(f.statements, float64(executed()-before)/done)
				}
			}
			median := func(xs []float64) float64 { return slices.Sorted(slices.Values(xs))[len(xs)/2] }
			for i, f := range figures {
				b.Logf("%-18s %6.0f messages/s, ratio %.2f, %.1f statements a message", names[i], median(f.rates), median(f.ratios), median(f.statements))
			}
		})
	}
}

const clients = 8

// turn divides the clients among the shards, and returns how many messages they have applied.
func turn(b *testing.B, shards []client, batch int) float64 {
	var done atomic.Int64
	var all sync.WaitGroup
	end := time.Now().Add(time.Second)
	for _, c := range slices.Repeat(shards, clients/len(shards)) {
		all.Go(func() {
			for time.Now().Before(end) {
				ms := make([]*yekbar.Message, batch)
				for i := range ms {
					ms[i] = message(c.tenant)
				}
				for _, r := range c.ProcessBatch(b.Context(), ms) {
					if r.Outcome != yekbar.Applied {
						b.Errorf("a message is %v: %v", r.Outcome, r.Err)
						return
					}
				}
				done.Add(int64(batch))
			}
		})
	}
	all.Wait()
	return float64(done.Load())
}
