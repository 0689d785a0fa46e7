package terminal

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// The consumer "old" has only workers that write no figures. "back" has gone back to those.
func TestStatusShowsFiguresAndInventsNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		<-time.After(30 * time.Second)
		now := time.Now()
		save := func(r storage.WorkerMinute) {
			r.Minute, r.SeenAt, r.StateAt, r.Host = now.Truncate(time.Minute), now, now.Add(-20*time.Second), "host\x1b[2J"
			narrow, wide := r, r
			narrow.Width, wide.Width = minutes.Narrow, minutes.Wide
			b.want(b.store.SaveMinutes(t.Context(), []storage.WorkerMinute{narrow, wide}))
		}
		for _, name := range []string{"old", "back"} {
			b.want(b.store.Register(t.Context(), storage.Registration{Consumer: name}))
		}
		started := now.Add(-30 * time.Second)
		save(storage.WorkerMinute{Consumer: "c", Worker: "w1", Release: "v1", State: minutes.Running, StartedAt: started, Applied: 60, HasLag: true, Lag: 1500 * time.Millisecond})
		save(storage.WorkerMinute{Consumer: "c", Worker: "w2", Release: "v2", State: minutes.Unhealthy, StartedAt: now, Problems: []string{"handlers are stuck"}})
		save(storage.WorkerMinute{Consumer: "back", Worker: "w3", State: minutes.Stopped, StartedAt: started})
		save(storage.WorkerMinute{Worker: "r1", State: minutes.Running, StartedAt: started, Applied: 10})

		b.want(b.status(""), "WORKERS  PER MIN   LAG  CONSUMER", "-        -     -  back", "-        -     -  old",
			"2      120  1.5s  c (v1, v2)  1 UNHEALTHY: handlers are stuck", "relays: 20 sent and 0 failed per minute")
		b.want(b.status("c"), "120 applied, 0 duplicates", "2 running", "new release   v2", `w1 on host\x1b[2J, release v1: running for 20s, 120 per minute`, "handlers are stuck")

		s, err := b.Status(t.Context(), operate.StatusOptions{})
		b.want(err)
		text, err := json.Marshal(s)
		b.want(err)
		for _, want := range []string{`"figures":null`, `"figures":{"running":0,"per_minute":null`, `"running":2,"per_minute":120,`, `"lag_seconds":1.5`} {
			if !strings.Contains(string(text), want) {
				t.Errorf("%s lacks %s", text, want)
			}
		}
	})
}

func TestStatusNamesTheSlowTenantsOfRunningWorkers(t *testing.T) {
	b, now := newBench(t), time.Now()
	save := func(worker, state, tenants string) {
		b.want(b.store.SaveMinutes(t.Context(), []storage.WorkerMinute{{
			Consumer: "c", Worker: worker, State: state, Setup: `{"slow_tenants": ` + tenants + `}`,
			Width: minutes.Wide, Minute: now.Truncate(minutes.Wide), StartedAt: now, SeenAt: now, StateAt: now,
		}}))
	}
	save("w1", minutes.Running, `{"count": 5, "names": ["acme", "a\u001b[2J"]}`)
	save("w2", minutes.Running, `{"count": 1, "names": ["acme"]}`)
	save("w3", minutes.Stopped, `{"count": 1, "names": ["gone"]}`)

	for _, consumer := range []string{"", "c"} {
		b.want(b.status(consumer), "slow tenants", `"acme", "a\x1b[2J", and 3 more`)
	}
}

type withoutRights struct{ *memtest.Store }

func (withoutRights) MinuteClock(context.Context) (time.Time, error) {
	return time.Time{}, errors.New("permission denied")
}

func TestStatusWorksWithoutTheRightToReadFigures(t *testing.T) {
	b := newBench(t)
	b.operate(withoutRights{b.store})
	b.want(b.status(""), "WORKER SEEN  CONSUMER", "permission denied")
}
