package cluster_test

import (
	"database/sql"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/storage/storetest"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// needLocks are the checks that expect a transaction to wait for another one. Across nodes
// it doesn't wait, and one of the two fails with a transient error. So these run on one node,
// and the other subtests of TestGalera show the same rules across nodes.
var needLocks = []string{
	"Claim.Wait limits the wait for a copy in flight",
	"a claim in a caller's own transaction makes other deliveries wait",
	"effects: of two transactions that plan the same ID, one waits",
	"effects: ordered effects keep the order of the calls and of the commits",
	"if a copy in flight commits, a waiting copy is a duplicate",
	"if a copy in flight commits, five waiting copies are duplicates",
	"a rename with PauseFirst misses no open claim",
	"Hold waits for an attempt in flight",
	"an operator's change waits for an attempt in flight",
	"effects: a call begins only while the message is parked",
	"if the context ends, the wait for a copy in flight ends",
	"statements: a delivery waits for a copy in flight",
	"outbox: adding in order waits for other transactions of the key",
	// No subtest shows these four across nodes.
	"ParkAll parks nothing while a copy is in flight",
	"a stand-in stays while its message is in flight",
	"replays: a stop leaves out messages that workers still handle",
	"a message waits for a running one of its entity, at no cost",
}

// needsOneCounter expects that the first of two open transactions gets the lower position.
// Each node counts by itself until COMMIT, and the outbox promises no order in that case.
const needsOneCounter = "outbox: a lower position that commits later is found"

// testSuite runs the suite of all stores with a pool whose connections go to all nodes.
func (g galera) testSuite(t *testing.T) {
	servers.Long(t)
	d := drivers.Named(t, "mysql")
	storetest.Run(t, storetest.Fixture[*sql.Tx]{Dialect: "mariadb", New: func(t testing.TB) *storetest.Instance[*sql.Tx] {
		url := g.migratedDatabase(t)
		name := strings.ReplaceAll(path.Base(t.Name()), "_", " ")
		oneNode := slices.Contains(needLocks, name) || name == needsOneCounter
		if oneNode {
			url = g.on(len(t.Name())%len(g.nodes), url)
		}

		// The suite's own statements wait for the other nodes: 1 is for reads, and 2 for updates.
		dsn := drivers.MariaDSN(t, url) + "&wsrep_sync_wait="
		db := d.Open(t, dsn+"1", true)
		db.SetMaxOpenConns(8)
		db.SetMaxIdleConns(0) // each transaction goes to the next node
		instance := d.Instance(t, db, dsn+"3", sqlstore.Config{})
		if !oneNode {
			instance.Blocked = nil
		}
		return instance
	}})
}

// migratedDatabase is like newDatabase, but saves the migration, which is slow on three nodes.
func (g galera) migratedDatabase(t testing.TB) string {
	d := drivers.Named(t, "mysql")
	url := d.MigratedIn(g.nodes[0]).URL(t)

	// The first node resets the database after the test. Before that, it must have the commits of the others.
	first := d.Open(t, drivers.MariaDSN(t, url)+"&wsrep_sync_wait=1", false)
	t.Cleanup(func() {
		_, err := first.Exec("SELECT id FROM yekbar_installation")
		check(t, err)
	})
	return g.balanced(t, url)
}
