package console

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/wait"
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
		err := errors.Join(l.store.Register(t.Context(), yekbar.Registration{Consumer: "stock"}), l.store.SaveMinutes(t.Context(), []yekbar.WorkerMinute{{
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
