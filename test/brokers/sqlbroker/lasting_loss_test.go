package sqlbroker_test

import (
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestABacklogEndsInTraffic(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, d driver) {
		b, _ := d.newQueues(t)
		brokersuite.CheckBacklog(t, newSource(t, b, sqlbroker.SourceConfig{Queue: "orders"}), func() { publish(t, b, "orders", 1) })
	})
}

func TestRecoverNamesDeletedPositions(t *testing.T) {
	servers.Long(t)
	forEachDatabase(t, func(t *testing.T, d driver) {
		b, db := d.newQueues(t)
		lab := brokersuite.NewLossLab(t, func(t testing.TB) *sqlbroker.Source {
			return newSource(t, b, sqlbroker.SourceConfig{Queue: "orders", Keep: time.Hour})
		})
		publish(t, b, "orders", 2)
		lab.Handle(2)
		recoverWithout := lab.Backup()
		publish(t, b, "orders", 5)
		lab.Handle(5)

		recoverWithout()
		execute(t, db, "DELETE FROM "+d.table()+" WHERE position < 6")
		recoverWithout("may have lost messages of orders, at the offsets 3 to 5")
		lab.Want()
	})
}
