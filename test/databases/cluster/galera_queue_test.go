package cluster_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// Each node publishes every order to the same queue table, and has a worker that receives
// from it. SKIP LOCKED doesn't reach other nodes, so the workers take the same rows.
func (g galera) testQueue(t *testing.T) {
	servers.Long(t)
	const orders = 300
	shops, _ := g.newShops(t)
	publishers := map[*shop]*sqlbroker.Publisher{}
	for _, s := range shops {
		b := must.Get(sqlbroker.New(s.db, schema.MariaDB, sqlbroker.Config{}))
		publishers[s] = must.Get(sqlbroker.NewPublisher(b, sqlbroker.PublisherConfig{}))
		s.work(t, must.Get(sqlbroker.NewSource(t.Context(), b, sqlbroker.SourceConfig{Queue: "orders", Lease: 5 * time.Second})))
	}
	together(t, shops, func(s *shop) (err error) {
		for i := 0; i < orders && err == nil; i++ {
			err = publishers[s].Publish(t.Context(), []*yekbar.Message{{ID: strconv.Itoa(i), Topic: "orders"}})
		}
		return err
	})
	for _, s := range shops {
		s.await(t, "SELECT COUNT(*) = 0 FROM yekbar_queue_messages")
		s.wantSales(t, orders)
	}
}
