package sqlbroker_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	sqldrivers "github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// reusedQueues is like newQueues, but saves a check the migration where the harness has the driver.
func (d driver) reusedQueues(t testing.TB) (*sqlbroker.Broker, *sql.DB) {
	t.Helper()
	if same, ok := sqldrivers.Find(d.name); ok && d.dialect != schema.SQLite {
		d.newDatabase = same.Migrated().DSN
	}
	return d.newQueues(t)
}

func TestSuite(t *testing.T) {
	for _, d := range drivers {
		t.Run(d.name, func(t *testing.T) {
			skipVariation(t, d.name)
			brokersuite.RunChecks(t, lease, func(t *testing.T, lease time.Duration) *brokertest.Fixture {
				brokersuite.LongRedeliveries(t)
				b, db := d.reusedQueues(t)
				return d.fixture(t, b, db, sqlbroker.SourceConfig{Lease: lease})
			})
		})
	}
}

// TestSuiteByKey runs the suite with order by key and with acknowledged messages
// kept.
func TestSuiteByKey(t *testing.T) {
	servers.Long(t)
	for _, name := range append([]string{"MySQL"}, firsts...) {
		d := firstDriver(name)
		t.Run(name, func(t *testing.T) {
			brokersuite.RunChecks(t, lease, func(t *testing.T, lease time.Duration) *brokertest.Fixture {
				b, db := d.reusedQueues(t)
				return d.fixture(t, b, db, sqlbroker.SourceConfig{Lease: lease, ByKey: true, Keep: time.Hour})
			})
		})
	}
}

// TestOutage kills the server. For SQLite, another process holds the write lock
// instead.
func TestOutage(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"pgx", "pq", "mysql", "MySQL"} {
		d := firstDriver(name)
		t.Run(name, func(t *testing.T) {
			skipVariation(t, name)
			t.Parallel()
			server := d.start(t)
			dsn := server.URL()
			if d.dialect == schema.MariaDB {
				dsn = mariaDSN(t, dsn)
			}
			db := d.migrated(t, dsn)
			brokertest.RunOutage(t, func(t *testing.T) *brokertest.Fixture {
				f := d.fixture(t, d.newBroker(t, db), db, sqlbroker.SourceConfig{})
				f.Stop, f.Start = server.Kill, server.Restart
				return f
			})
		})
	}
	for _, name := range []string{"modernc", "mattn"} {
		d := firstDriver(name)
		t.Run(name, func(t *testing.T) {
			servers.Long(t) // each call waits for the lock until it gives up
			t.Parallel()
			dsn := d.newDatabase(t)
			db := d.migrated(t, dsn)
			other, err := d.open(t, dsn).Conn(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			brokertest.RunOutage(t, func(t *testing.T) *brokertest.Fixture {
				f := d.fixture(t, d.newBroker(t, db), db, sqlbroker.SourceConfig{})
				f.Unnoticed = "others may read while one writes"
				f.Stop = func() error {
					_, err := other.ExecContext(context.Background(), "BEGIN IMMEDIATE")
					return err
				}
				f.Start = func() error {
					_, err := other.ExecContext(context.Background(), "ROLLBACK")
					return err
				}
				return f
			})
		})
	}
}
