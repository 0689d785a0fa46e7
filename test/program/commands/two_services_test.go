package commands

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestTwoServices runs two services with their own databases, and relays and a
// broker between them. Workers and relays are killed. At the end, both
// databases must be exact.
//
// Each of these brokers and databases runs at least once. No relay has code for a pair.
func TestTwoServices(t *testing.T) {
	program := build(t, false)
	for _, c := range []struct {
		name                    string
		broker, database, other func(testing.TB) string
	}{
		{"NATS", servers.NATS, servers.PostgreSQL, servers.MariaDB},
		{"Kafka and MySQL", servers.Kafka, servers.MySQL, servers.MySQL},
		{"RabbitMQ and SQLite", servers.RabbitMQ, sqliteFile, sqliteFile},
		{"in one database", func(testing.TB) string { return "sql:" }, servers.PostgreSQL, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.name != "NATS" {
				servers.Long(t)
			}
			t.Parallel()
			database := c.database(t)
			other := database
			if c.other != nil {
				other = c.other(t)
			}
			program.twoServices(t, "--broker", c.broker(t), "--database", database, "--second-database", other)
		})
	}
}

// twoServices runs the demo. If the orders of a real day are beside the
// repository, it uses those.
func (program demoProgram) twoServices(t *testing.T, args ...string) {
	t.Helper()
	const kills = 12
	totals := filepath.Join(t.TempDir(), "totals.tsv")
	orders := int64(150)
	args = append(args, "--two-services", "--workers", "2", "--kills", strconv.Itoa(kills), "--totals", totals)
	_, err := os.Stat(realDay.input())
	if err == nil {
		orders = realDay.orders
		args = append(args, "--input", realDay.input())
	} else {
		args = append(args, "--orders", strconv.FormatInt(orders, 10))
	}
	r, status := program.demo(t, 10*time.Minute, nil, args...)
	if status != 0 || !r.Exact || r.Orders != orders || r.Applied != orders || r.Kills != kills || r.UnitsFound != r.UnitsExpected {
		t.Errorf("exit status %d, %+v", status, r)
	}
	s := r.Second
	if s == nil {
		t.Fatal("there was no second service")
	}
	if !s.Exact || s.Applied != orders || s.Left != 0 || s.RelayKills != kills/3 || s.Kills != kills/3 ||
		s.UnitsFound != r.UnitsFound || s.LinesFound != s.LinesExpected {
		t.Errorf("the second service: %+v", s)
	}
	if err != nil {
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
