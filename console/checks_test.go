package console

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func TestASkippedCheckNeitherPassesNorFails(t *testing.T) {
	l := newLab(t, Config{Checks: func(context.Context) []Finding {
		return []Finding{{Check: "a", Level: "ok", Text: "fine"}, {Check: "b", Level: "skipped", Text: "no broker was asked"}}
	}})
	l.get("checks?wait=yes").says("1 of 1 pass", "Not checked")
	l.get("./").says("Nothing needs a person")
}

func TestChecksThatRanOutOfTimeGiveNoAllClear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{Checks: func(ctx context.Context) []Finding {
			<-ctx.Done()
			return []Finding{{Check: "a", Level: "ok", Text: "fine"}}
		}})
		l.get("checks?wait=yes")
		l.get("./").says("Some figures are missing")
	})
}

func TestALongReadTimeoutAlsoHoldsForTheChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.serve(l.store, Config{ReadTimeout: time.Minute, Checks: func(ctx context.Context) []Finding {
			wait.For(ctx, 50*time.Second)
			return []Finding{{Check: "a", Level: "ok", Text: "fine"}}
		}})
		l.get("checks?wait=yes").says("1 of 1 pass").lacks("in time")
	})
}

func TestAWorkersWarningShowsOnItsPageAndInTheOverview(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		err := errors.Join(l.store.Register(t.Context(), storage.Registration{Consumer: "stock"}), l.store.SaveMinutes(t.Context(), []storage.WorkerMinute{{
			Width: 10 * time.Minute, Minute: time.Now(), SeenAt: time.Now(), Consumer: "stock", Worker: "w", Kind: "worker", State: "running",
			Warnings: []yekbar.Warning{{Text: "it forgets", Mend: "remind it"}},
		}}))
		if err != nil {
			t.Fatal(err)
		}
		l.get("consumer?name=stock").says("it forgets", "remind it")
		l.get("./").says("the checks have warnings", "it forgets")
	})
}

func TestTheChecksFollowAChangeAtOnce(t *testing.T) {
	const finding = "a person must decide"
	for name, resolve := range map[string]func(*lab){
		"in the console": func(l *lab) { l.get("message?id=a").submit("done") },
		"by a command": func(l *lab) {
			must.Succeed(l, l.store.Discard(l.Context(), "charge-card", "a", storage.AnyVersion, yekbar.Actor{Name: "ada", Reason: "not needed"}))
			later(usual.shared)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, Config{})
				l.unknown("a")
				l.get("checks").says(finding)

				resolve(l)
				l.get("audit").lacks("Checks1", "Checks2")
				l.get("./").says(" pass").lacks(finding)
				l.get("checks").says(" pass").lacks(finding)
			})
		})
	}
}

func TestTheChecksFollowAPauseThatEndsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.pausesItself()
		l.get("checks").says("has paused itself")

		must.Succeed(l, l.store.ClearAttempts(t.Context(), "inventory", storage.SelfPauseID))
		later(usual.shared)
		l.get("./").lacks("has paused itself")
	})
}

func TestSlowChecksShowNoOldFindingAndRunOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Int32
		l := newLab(t, Config{})
		l.park("a", "not yet")
		l.serve(l.store, Config{Checks: func(context.Context) []Finding {
			if running.Add(1) > 1 {
				t.Error("the checks use both connections")
			}
			defer running.Add(-1)

			text := fmt.Sprint("it has seen the changes ", l.audit())
			later(8 * time.Second)
			return []Finding{{Check: "a", Level: "warning", Text: text}}
		}})
		l.get("checks?wait=yes").says("it has seen")

		for _, action := range []string{"pause", "resume"} {
			l.get("consumer?name=inventory").submit(action)
			l.get("./").says("The checks are running").lacks("it has seen")
		}
		l.get("checks?wait=yes").says("[admin pause admin resume]")
	})
}
