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
}

// Many kills meet each step of both effects in different surroundings: with other calls under
// way, and while the work of a killed worker is taken over.
func TestEffectsWith20KillsAtEachStep(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for _, d := range matrixDatabases {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			killEffects(t, d.url(t), 1600, 20)
		})
	}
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
