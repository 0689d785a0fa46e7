package console

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// perform plans n calls, and runs two workers until the test ends.
func (l *lab) perform(n int, c effect.Config, call func() error) {
	e, err := effect.New("charge", l.store, func(context.Context, *effect.Call) ([]byte, error) { return nil, call() }, nil, c)
	must.Succeed(l, err)
	for i := range n {
		must.Succeed(l, l.store.InTx(l.Context(), func(ctx context.Context, tx *memstore.Tx) error {
			return e.Plan(ctx, tx, &yekbar.Message{ID: fmt.Sprint(i)})
		}))
	}
	for range 2 {
		w, err := e.Worker(worker.Config{Logger: slog.New(slog.DiscardHandler)})
		must.Succeed(l, err)
		ended := make(chan error)
		go func() { ended <- w.Run(l.Context()) }()
		l.Cleanup(func() { must.Succeed(l, <-ended) })
	}
}

func TestASelfPauseShowsTheHandlersError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.perform(60, effect.Config{}, func() error { return effect.NotDone(errors.New(`load card: no owner "ann-secret"`)) })
		wait.For(t.Context(), time.Minute)
		for _, address := range []string{"", "consumer?name=charge"} {
			l.user = reader
			l.get(address).says("Paused itself", `load card: no owner "ann-secret"`)
			l.user = viewer
			l.get(address).says("Paused itself", "Text hidden").lacks("load card", "ann-secret")
		}
	})
}

func TestCallsThatDoNotAdvanceAreReportedSteadily(t *testing.T) {
	for _, pause := range []time.Duration{2 * time.Second, 15 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			l, repaired := newLab(t, Config{}), time.Now().Add(30*time.Minute)
			var calls atomic.Int32
			l.perform(10, effect.Config{Rate: 1}, func() error {
				if calls.Add(1) == 1 || time.Now().After(repaired) {
					return nil
				}
				return effect.RetryAllAfter(effect.NotDone(errors.New("too many requests")), pause)
			})
			wait.For(t.Context(), time.Minute)
			l.get("").says("Nothing needs a person")
			wait.For(t.Context(), 2*time.Minute)
			l.get("consumer?name=charge").says("too many requests")
			for time.Now().Before(repaired) {
				l.get("?hours=24").says("charge makes no progress", "too many requests")
				wait.For(t.Context(), 50*time.Second)
			}
			wait.For(t.Context(), time.Minute)
			l.get("").says("Nothing needs a person")
		})
	}
}

func TestABacklogBehindALowRateIsReportedSteadily(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.perform(100, effect.Config{Rate: 0.09}, func() error { return nil })
		wait.For(t.Context(), 6*time.Minute+time.Second) // not while the workers write their figures
		for range 10 {
			l.get("").says("behind").lacks("no progress")
			wait.For(t.Context(), 15*time.Second)
		}
	})
}

func TestTheChecksReportAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.perform(10, effect.Config{Rate: 1}, func() error { return effect.RetryAllAfter(effect.NotDone(errors.New("slow down")), time.Second) })
		wait.For(t.Context(), 5*time.Minute)
		l.get("checks?wait=yes").says("charge makes no progress", "slow down")
	})
}

func TestTheOverviewShowsFailuresWithoutADeadMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.perform(0, effect.Config{}, nil)
		park := func(id, failure string) {
			l.hold(yekbar.HeldMessage{Consumer: "charge", MessageID: id, State: yekbar.StateParked, Reason: yekbar.ReasonDelayed, Errors: []string{failure}})
			wait.For(t.Context(), 2*time.Minute)
		}
		park("1", "not yet")
		l.get("").lacks("not yet")
		park("2", errortext.Stamped(fmt.Errorf("%w: no such column: emial", yekbar.ErrEnvironment), nil, ""))
		park("3", "not yet")
		l.undeliverable(yekbar.Message{ID: "4", Topic: "ordres"}, "no queue for ann@customer.example")
		l.get("").says("don’t fit the database", "emial", "ordres", "no queue for")
		l.get("checks?wait=yes").says("messages wait", "emial")
	})
}

func TestSlowTenantsAreNamedWithinTheRights(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "<b>ann-secret</b>"
		l, repaired := newLab(t, Config{}), time.Now().Add(2*time.Minute)
		tenant := func(*yekbar.Message) (string, error) { return name, nil }
		l.perform(3, effect.Config{Consumer: yekbar.Config{Tenant: tenant}}, func() error {
			if time.Now().After(repaired) {
				return nil
			}
			wait.For(t.Context(), 20*time.Second)
			return effect.NotDone(errors.New("no connection"))
		})

		wait.For(t.Context(), time.Minute)
		l.get("").says("1 tenant of charge is slow")
		for _, address := range []string{"", "consumer?name=charge"} {
			l.user = reader
			l.get(address).says(name)
			l.user = operator
			l.get(address).says("You lack the right to see their names").lacks("ann-secret")
		}

		wait.For(t.Context(), 15*time.Minute)
		l.get("").says("Nothing needs a person")
	})
}
