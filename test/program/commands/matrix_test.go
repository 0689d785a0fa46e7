package commands

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A matrixBroker is a broker in the matrix.
type matrixBroker struct {
	name   string
	shared func(testing.TB) string                           // returns the URL of the broker
	start  func(testing.TB, servers.Options) *servers.Server // starts a server for down
	login  string                                            // user and password, if the server's URL has none
	// down stops the server in a way that it survives without losing confirmed
	// messages; nil: the server keeps running.
	down func(*servers.Server) error
	cuts int // how often --chaos cuts the network to the broker
}

func (b matrixBroker) withLogin(url string) string {
	return strings.Replace(url, "://", "://"+b.login, 1)
}

var kill = (*servers.Server).Kill

var matrixBrokers = []matrixBroker{
	{name: "NATS", shared: servers.NATS, start: servers.StartNATS, down: kill, cuts: 3},
	{name: "Kafka", shared: servers.Kafka, start: servers.StartKafka, down: kill, cuts: 3},
	// RabbitMQ 3.10 can lose a quorum queue that was created just before a kill.
	{name: "RabbitMQ", shared: servers.RabbitMQ, start: servers.StartRabbitMQ, down: (*servers.Server).Stop, cuts: 3},
	{name: "Redis", shared: servers.Redis, start: servers.StartRedis, down: kill, cuts: 3},
	// Mosquitto saves its state when it is stopped.
	{name: "MQTT", shared: servers.Mosquitto, start: servers.StartMosquitto, down: (*servers.Server).Stop, cuts: 3},
	// A restarted ElasticMQ answers before it has loaded its queues, and says
	// that there are none.
	{name: "SQS", shared: servers.ElasticMQ, login: "key:secret@", cuts: 3},
	{name: "webhooks", shared: func(testing.TB) string { return "http://127.0.0.1" }, cuts: 3},
	{name: "SQL", shared: func(testing.TB) string { return "sql:" }},
}

var matrixDatabases = []struct {
	name string
	url  func(testing.TB) string
	cuts int
}{
	{"SQLite", sqliteFile, 0},
	{"PostgreSQL", servers.PostgreSQL, 3},
	{"MariaDB", servers.MariaDB, 3},
	{"MySQL", servers.MySQL, 3},
}

// shortCells are the cells of the matrix that CI runs: the database, by broker.
var shortCells = map[string]string{"NATS": "MariaDB", "Kafka": "PostgreSQL", "RabbitMQ": "SQLite"}

// In CI, the other brokers run the demo with its kills, but without the slow faults of --chaos.
func TestDemoOnTheOtherBrokers(t *testing.T) {
	t.Parallel()
	program := build(t, false)
	for _, b := range matrixBrokers {
		if shortCells[b.name] != "" {
			continue
		}
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			r, status := program.demo(t, 4*time.Minute, nil, "--broker", b.withLogin(b.shared(t)), "--database", servers.PostgreSQL(t),
				"--orders", "120", "--workers", "2", "--kills", "2")
			if status != 0 || !r.Exact || r.Applied != 120 || r.Kills != 2 {
				t.Errorf("exit status %d, %+v", status, r)
			}
		})
	}
}

// runsWith reports whether the matrix has a cell for the broker and a database.
//
// An adapter knows nothing of the database, so PostgreSQL is enough for most brokers. Only
// the SQL broker has code for each database.
func (b matrixBroker) runsWith(database string) bool {
	return database == "PostgreSQL" || database == shortCells[b.name] || b.name == "SQL"
}

// TestMatrix runs the demo with --chaos on each broker, and on each database.
// The demo with PostgreSQL has a broker's server of its own, and kills it.
func TestMatrix(t *testing.T) {
	program := build(t, false)
	for _, b := range matrixBrokers {
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			for _, d := range matrixDatabases {
				if !b.runsWith(d.name) {
					continue
				}
				t.Run(d.name, func(t *testing.T) {
					if shortCells[b.name] != d.name {
						servers.Long(t)
					}
					t.Parallel()
					k, url := &killer{t: t, at: []int{2, 5}}, b.shared
					if testing.Short() {
						k.at = k.at[:1]
					}
					if b.down != nil && d.name == "PostgreSQL" {
						server := b.start(t, servers.Options{})
						url = func(testing.TB) string { return server.URL() }
						k.down = func() error { return errors.Join(b.down(server), server.Restart()) }
					}
					program.cell(t, k, d.cuts, b.cuts, "--broker", b.withLogin(url(t)), "--database", d.url(t))
					k.done()
				})
			}
		})
	}
}

// cell runs one demo and checks its result. If the orders of a real day are
// beside the repository, it uses those.
func (program demoProgram) cell(t *testing.T, k *killer, databaseCuts, brokerCuts int, args ...string) {
	t.Helper()
	orders, kills := int64(120), 4
	args = append(args, "--chaos", "--workers", "2", "--kills", "4")
	totals := filepath.Join(t.TempDir(), "totals.tsv")
	if _, err := os.Stat(realDay.input()); err == nil {
		orders = realDay.orders
		args = append(args, "--input", realDay.input(), "--totals", totals)
	} else {
		args = append(args, "--orders", "120")
	}
	r, status := program.demo(t, 8*time.Minute, k.progress, args...)
	if status != 0 || !r.Exact || r.Orders != orders || r.Applied != orders || r.UnitsFound != r.UnitsExpected || r.Kills != kills {
		t.Errorf("exit status %d, %+v", status, r)
	}
	c := r.Chaos
	if c == nil {
		t.Fatal("there was no chaos")
	}
	want := map[string]int64{"crash": 2, "permanent": 3, "undecodable": 3, "conflict": 3, "identity": 3}
	if !maps.Equal(c.BadExpected, want) || r.Conflicts != 3 || c.Parked != 0 {
		t.Errorf("set aside %v, want %v; conflicts %d, parked %d", c.BadFound, want, r.Conflicts, c.Parked)
	}
	if c.BrokerCuts != brokerCuts || c.DatabaseCuts != databaseCuts || c.LockStorms != 3 || c.Poisoned < 2 {
		t.Errorf("faults: %+v", c)
	}
	if orders != realDay.orders {
		return
	}
	text, err := os.ReadFile(totals)
	if err != nil {
		t.Fatal(err)
	}
	if got := sha256.Sum256(text); hex.EncodeToString(got[:]) != realDay.totals {
		t.Errorf("the totals have the SHA-256 %x, want %s", got, realDay.totals)
	}
}
