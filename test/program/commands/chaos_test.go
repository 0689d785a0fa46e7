package commands

import (
	"errors"
	"maps"
	"path/filepath"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestDemoChaos runs the demo with --chaos and also kills the database server,
// which the demo itself can't do.
func TestDemoChaos(t *testing.T) {
	servers.Long(t)
	program := buildProgram(t)
	t.Run("PostgreSQL", func(t *testing.T) {
		t.Parallel()
		program.testChaos(t, servers.StartPostgreSQL(t, servers.Options{}), "")
	})
	t.Run("MariaDB", func(t *testing.T) {
		t.Parallel()
		program.testChaos(t, servers.StartMariaDB(t, servers.Options{}), "")
	})
	t.Run("MySQL", func(t *testing.T) {
		t.Parallel()
		program.testChaos(t, servers.StartMySQL(t, servers.Options{}), "")
	})
	t.Run("SQLite", func(t *testing.T) {
		t.Parallel()
		program.testChaos(t, nil, "sqlite:"+filepath.Join(t.TempDir(), "shop.db"))
	})
}

// testChaos runs the demo with a database server, which it kills twice, or with
// an SQLite file.
func (program demoProgram) testChaos(t *testing.T, server *servers.Server, database string) {
	const orders, kills = 500, 6
	if server != nil {
		database = server.URL()
	}
	k := &killer{t: t, at: []int{2, 4}}
	if server != nil {
		k.down = func() error { return errors.Join(server.Kill(), server.Restart()) }
	}
	r, status := program.demo(t, 3*time.Minute, k.progress, "--chaos", "--database", database, "--orders", "500", "--kills", "6", "--workers", "3")
	k.done()
	c := r.Chaos
	if status != 0 || !r.Exact || r.Orders != orders || r.Applied != orders || r.UnitsFound != r.UnitsExpected || r.Kills != kills {
		t.Errorf("exit status %d, %+v", status, r)
	}
	want := map[string]int64{"crash": 2, "permanent": 3, "undecodable": 3, "conflict": 3, "identity": 3}
	if !maps.Equal(c.BadExpected, want) || !maps.Equal(c.BadFound, want) || r.Dead != 14 || r.Conflicts != 3 || c.Parked != 0 {
		t.Errorf("set aside %v, want %v; dead %d, conflicts %d, parked %d", c.BadFound, want, r.Dead, r.Conflicts, c.Parked)
	}
	if sum := r.Applied + r.Duplicates + c.Unanswered + r.Dead; sum != r.Deliveries || r.Duplicates == 0 || c.Unanswered < 0 {
		t.Errorf("the answers add up to %d, of %d deliveries", sum, r.Deliveries)
	}
	if sum := r.Orders + c.Copies + r.Dead; sum != c.Messages {
		t.Errorf("orders, copies and bad ones add up to %d, of %d messages", sum, c.Messages)
	}
	cuts := 3
	if server == nil {
		cuts = 0
	}
	if c.BrokerKills != 3 || c.BrokerCuts != 3 || c.DatabaseCuts != cuts || c.LockStorms != 3 || c.Poisoned < 2 {
		t.Errorf("faults: %+v", c)
	}
}
