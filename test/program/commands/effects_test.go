package commands

import (
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// An effectsResult is the part of the demo's result that only --effects has.
type effectsResult struct {
	Charges  int64          `json:"charges"`
	Declined int64          `json:"declined"`
	Wrong    map[string]int `json:"wrong"`
	Kills    map[string]int `json:"kills"`
}

func sqliteFile(t testing.TB) string { return "sqlite:" + filepath.Join(t.TempDir(), "shop.db") }

// The program's own TestDemoEffects does the same on SQLite.
func TestEffectsWithAKillAtEachStep(t *testing.T) {
	t.Run("PostgreSQL", func(t *testing.T) { killEffects(t, servers.PostgreSQL(t), 200, 1) })
	for name, database := range map[string]func(testing.TB) string{"MariaDB": servers.MariaDB, "MySQL": servers.MySQL} {
		t.Run(name, func(t *testing.T) {
			servers.Long(t)
			killEffects(t, database(t), 200, 1)
		})
	}
}

func TestEffectsWith200KillsAtEachStep(t *testing.T) {
	servers.Long(t)
	t.Run("PostgreSQL", func(t *testing.T) { killEffects(t, servers.PostgreSQL(t), 8000, 200) })
	t.Run("MariaDB", func(t *testing.T) { killEffects(t, servers.MariaDB(t), 8000, 200) })
	t.Run("MySQL", func(t *testing.T) { killEffects(t, servers.MySQL(t), 8000, 200) })
	t.Run("SQLite", func(t *testing.T) { killEffects(t, sqliteFile(t), 8000, 200) })
}

// killEffects kills so many workers at each of the six steps. Each order must get one
// charge, unless its card is declined.
func killEffects(t *testing.T, database string, orders, kills int) {
	t.Helper()
	r, status := build(t, false).demo(t, 18*time.Minute, nil,
		"--effects", "--database", database, "--orders", strconv.Itoa(orders), "--kills", strconv.Itoa(6*kills))
	e := r.Effects
	if status != 0 || !r.Exact || e.Charges+e.Declined != int64(orders) || len(e.Wrong) > 0 {
		t.Errorf("exit status %d, %+v", status, r)
	}
	for _, step := range []string{"before COMMIT", "after COMMIT", "call begun", "during the call", "answered", "recorded"} {
		if got := e.Kills[step] + e.Kills["charges: "+step] + e.Kills["receipts: "+step]; got < kills {
			t.Errorf("%d kills at the step %q, want %d", got, step, kills)
		}
	}
}
