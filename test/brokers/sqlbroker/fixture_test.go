// Package sqlbroker_test tests sqlbroker with the databases and drivers with which
// sqlstore is tested.
package sqlbroker_test

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	_ "github.com/yekbar-go/yekbar/test/harness/drivers" // registers the drivers
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// lease is long enough to be extended in time on a busy machine.
const lease = 3 * time.Second

// A driver is a database driver with which sqlbroker is tested.
type driver struct {
	name    string // in the names of tests
	driver  string
	store   sqlstore.Dialect
	dialect schema.Dialect
	// newDatabase returns the DSN of an empty database on the shared server.
	newDatabase func(t testing.TB) string
	// start starts a server for one test. It is nil if the database has no server.
	start func(t testing.TB) *servers.Server
	plain bool // without sqlstore's guard
}

var drivers = []driver{
	{"pgx", "pgx", sqlstore.PostgreSQL, schema.PostgreSQL, servers.PostgreSQL, startPostgreSQL, false},
	{"pgx, plain", "pgx", sqlstore.PostgreSQL, schema.PostgreSQL, servers.PostgreSQL, nil, true},
	{"pq", "postgres", sqlstore.PostgreSQL, schema.PostgreSQL, servers.PostgreSQL, startPostgreSQL, false},
	{"mysql", "mysql", sqlstore.MariaDB, schema.MariaDB, func(t testing.TB) string { return mariaDSN(t, servers.MariaDB(t)) }, startMariaDB, false},
	{"mysql, plain", "mysql", sqlstore.MariaDB, schema.MariaDB, func(t testing.TB) string {
		return mariaDSN(t, servers.MariaDB(t)) + "&interpolateParams=true&clientFoundRows=true&parseTime=true"
	}, nil, true},
	{"MySQL", "mysql", sqlstore.MariaDB, schema.MariaDB, func(t testing.TB) string { return mariaDSN(t, servers.MySQL(t)) }, startMySQL, false},
	{"modernc", "sqlite", sqlstore.SQLite, schema.SQLite, func(t testing.TB) string {
		return "file:" + filepath.Join(t.TempDir(), "test.db") + "?_pragma=busy_timeout(0)&_pragma=journal_mode(WAL)"
	}, nil, false},
	{"mattn", "sqlite3", sqlstore.SQLite, schema.SQLite, func(t testing.TB) string {
		return "file:" + filepath.Join(t.TempDir(), "test.db") + "?_busy_timeout=5000&_journal_mode=WAL"
	}, nil, false},
}

func startPostgreSQL(t testing.TB) *servers.Server {
	return servers.StartPostgreSQL(t, servers.Options{})
}

func startMariaDB(t testing.TB) *servers.Server { return servers.StartMariaDB(t, servers.Options{}) }
func startMySQL(t testing.TB) *servers.Server   { return servers.StartMySQL(t, servers.Options{}) }

// mariaDSN returns the driver's own form of a mysql:// URL.
func mariaDSN(t testing.TB, url string) string {
	t.Helper()
	cfg, err := servers.MariaDBConfig(url)
	if err != nil {
		t.Fatal(err)
	}
	return cfg.FormatDSN()
}

// firstDriver returns a driver by its name.
func firstDriver(name string) driver {
	for _, d := range drivers {
		if d.name == name {
			return d
		}
	}
	panic("no driver " + name)
}

// firsts has one driver for each dialect. Most short tests use only these.
var firsts = []string{"pgx", "mysql", "modernc"}

// forEachDatabase runs a test with one driver for each database.
func forEachDatabase(t *testing.T, run func(t *testing.T, d driver)) {
	for _, name := range append([]string{"MySQL"}, firsts...) {
		t.Run(name, func(t *testing.T) {
			skipVariation(t, name)
			t.Parallel()
			run(t, firstDriver(name))
		})
	}
}

// forEachDriver runs a test with every driver. The short tests use the first ones, and
// those of alsoShort.
func forEachDriver(t *testing.T, run func(t *testing.T, d driver), alsoShort ...string) {
	for _, d := range drivers {
		t.Run(d.name, func(t *testing.T) {
			if !slices.Contains(alsoShort, d.name) {
				skipVariation(t, d.name)
			}
			t.Parallel()
			run(t, d)
		})
	}
}

// skipVariation skips a short test for a driver if another driver of the same
// database is tested.
func skipVariation(t testing.TB, name string) {
	t.Helper()
	if !slices.Contains(firsts, name) {
		servers.Long(t)
	}
}

func (d driver) open(t testing.TB, dsn string) *sql.DB {
	t.Helper()
	open := sqlstore.Open
	if d.plain {
		open = sql.Open
	}
	db, err := open(d.driver, dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Logf("close: %v", err) // expected if the test has killed the connection
		}
	})
	return db
}

// migrated opens a database and creates the tables.
func (d driver) migrated(t testing.TB, dsn string) *sql.DB {
	t.Helper()
	db := d.open(t, dsn)
	if err := sqlstore.New(db, d.store, sqlstore.Config{AllowUnguarded: "a test of the queues alone"}).Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	return db
}

// newQueues returns a broker with a new database.
func (d driver) newQueues(t testing.TB) (*sqlbroker.Broker, *sql.DB) {
	t.Helper()
	db := d.migrated(t, d.newDatabase(t))
	return d.newBroker(t, db), db
}

func (d driver) newBroker(t testing.TB, db *sql.DB) *sqlbroker.Broker {
	t.Helper()
	b, err := sqlbroker.New(db, d.dialect, sqlbroker.Config{})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// table returns the quoted name of the table for messages.
func (d driver) table() string { return schema.Names{}.Table(d.dialect, schema.QueueMessages) }

func newSource(t testing.TB, b *sqlbroker.Broker, c sqlbroker.SourceConfig) *sqlbroker.Source {
	t.Helper()
	s, err := sqlbroker.NewSource(t.Context(), b, c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { brokersuite.CloseSource(t, s) })
	return s
}

func newPublisher(t testing.TB, b *sqlbroker.Broker) *sqlbroker.Publisher {
	t.Helper()
	p, err := sqlbroker.NewPublisher(b, sqlbroker.PublisherConfig{})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// publish publishes the messages m-1 to m-n.
func publish(t testing.TB, b *sqlbroker.Broker, queue string, n int) {
	t.Helper()
	ms := make([]*yekbar.Message, n)
	for i := range ms {
		ms[i] = &yekbar.Message{ID: fmt.Sprintf("m-%d", i+1), Topic: queue, Payload: []byte("x")}
	}
	if err := newPublisher(t, b).Publish(t.Context(), ms); err != nil {
		t.Fatal(err)
	}
}

// wantNoDelivery checks that nothing is delivered for a moment.
func wantNoDelivery(t testing.TB, s broker.Source, why string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if ds, err := s.Receive(ctx, 10); len(ds) > 0 || ctx.Err() == nil {
		t.Fatalf("%s: %d messages were delivered, %v", why, len(ds), err)
	}
}

func queryInt(t testing.TB, db *sql.DB, text string) (n int) {
	t.Helper()
	if err := db.QueryRowContext(t.Context(), text).Scan(&n); err != nil {
		t.Fatal(err)
	}
	return n
}

func execute(t testing.TB, db *sql.DB, text string) {
	t.Helper()
	if _, err := db.ExecContext(t.Context(), text); err != nil {
		t.Fatal(err)
	}
}

// fixture is a new queue for brokertest.
func (d driver) fixture(t testing.TB, b *sqlbroker.Broker, db *sql.DB, c sqlbroker.SourceConfig) *brokertest.Fixture {
	c.Queue = servers.UniqueName("orders")
	if c.Lease == 0 {
		c.Lease = servers.Lease(t, lease)
	}
	c.PollMax = 100 * time.Millisecond
	return &brokertest.Fixture{
		Source: func(ctx context.Context) (broker.Source, error) { return sqlbroker.NewSource(ctx, b, c) },
		Publisher: func(context.Context) (broker.Publisher, error) {
			return sqlbroker.NewPublisher(b, sqlbroker.PublisherConfig{Topics: []string{c.Queue}})
		},
		Topic:       c.Queue,
		Unroutable:  "nowhere",
		AcksSurvive: true,
		PublishUndecodable: func(ctx context.Context) ([]byte, error) {
			text := "INSERT INTO " + d.table() + " (queue, ordering_key, event_id, event_source, event_type, event_subject, headers, payload)" +
				" VALUES ('" + c.Queue + "', '', '', '', '', '', '{bad', 'x')"
			if d.dialect == schema.SQLite {
				text = text[:len(text)-len("'x')")] + "X'78')"
			}
			_, err := db.ExecContext(ctx, text)
			return []byte("{bad"), err
		},
		HeaderValues: [][]byte{{0xff, 0, 1}, []byte("é\r\n"), []byte("a  b: c%41 "), []byte("base64:x")},
	}
}
