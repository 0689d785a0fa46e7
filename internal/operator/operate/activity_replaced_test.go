package operate

import (
	"fmt"
	"math"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// Each of twenty workers lives for three seconds, and applies one message.
func TestKilledWorkersAreNotCounted(t *testing.T) {
	const noProcess = 1<<31 - 1
	here := must.Get(os.Hostname())

	for name, c := range map[string]struct {
		host             string
		process, running int
	}{
		"their processes are gone":        {here, noProcess, 1},
		"only a missed write tells":       {"elsewhere", noProcess, 7},
		"their processes are still there": {here, os.Getpid(), 7},
	} {
		began := time.Now().Truncate(time.Hour)
		var rows []storage.WorkerMinute
		for i := range 20 {
			start := began.Add(time.Duration(i) * 3 * time.Second)
			rows = append(rows, storage.WorkerMinute{
				Consumer: "inventory", Worker: strconv.Itoa(i), Host: c.host, Setup: fmt.Sprintf(`{"process": %d}`, c.process),
				State: minutes.Running, Minute: began, StartedAt: start, SeenAt: start.Add(time.Second), Applied: 1,
			})
		}

		a := &Activity{Now: began.Add(time.Minute), From: began, Step: time.Minute, Consumers: map[string]*Series{}}
		a.addWorkers(rows, rows)
		if s := a.Consumers["inventory"]; s.Running != c.running || math.Abs(s.PerMinute-20) > 2 {
			t.Errorf("%s: %d workers apply %.0f messages a minute, want %d and 20", name, s.Running, s.PerMinute, c.running)
		}
	}
}
