package doctor

import (
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func TestUnhealthyWorkersAreReported(t *testing.T) {
	store, now := memtest.New(), time.Now()
	row := func(consumer, id, state string, age time.Duration, problems ...string) storage.WorkerMinute {
		seen := now.Add(-age)
		return storage.WorkerMinute{Width: minutes.Wide, Minute: seen.Truncate(minutes.Wide), SeenAt: seen, Consumer: consumer, Worker: id, Host: "h", State: state, Problems: problems}
	}
	if err := store.SaveMinutes(t.Context(), []storage.WorkerMinute{
		row("bills", "w1", minutes.Running, 0),
		row("bills", "w2", minutes.Unhealthy, 5*time.Minute, "it was killed since"),
		row("stock", "w3", minutes.Running, 0),
		row("stock", "w4", minutes.Unhealthy, 0, "handlers are stuck"),
		row("", "r1", minutes.Unhealthy, 0, "a destination is unavailable"),
	}); err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, f := range Examine(t.Context(), Patient{Store: store}) {
		if f.Check == "workers" {
			got += fmt.Sprintln(f.Level, f.Text)
		}
	}
	const want = `ok bills: 1 worker is healthy
warning stock: worker w4 on h is unhealthy: handlers are stuck
warning outbox: relay r1 on h is unhealthy: a destination is unavailable
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
