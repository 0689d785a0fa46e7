package service_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/service"
)

func (s *station) operator() *operate.Operator { return must.Get(operate.New(s.store)) }

func applyPlan[R any](plan *operate.Plan[R], err error) (result R, _ error) {
	if err != nil {
		return result, err
	}
	return plan.Apply(context.Background(), person)
}

// killTimers starts a process in which the timers of some sessions become dead letters.
func (s *station) killTimers(sessions ...string) {
	s.onFiring = func(context.Context, tx, *yekbar.Message, *service.Timer[tx]) error {
		return yekbar.Permanent(errors.New("no tariff"))
	}
	s.start()
	for _, session := range sessions {
		s.send(session, "beat")
	}
	s.pass(quiet + time.Minute)
}

func TestTheStatusCountsATimersAgeFromItsDueTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		s.start()
		s.send("car", "beat")
		oldest := func() time.Time {
			status := must.Get(s.operator().Status(t.Context(), operate.StatusOptions{}))
			for _, c := range status.Consumers {
				if c.Name == "idle" && c.Timer && c.Parked == 1 {
					return c.OldestParked.Time
				}
			}
			t.Fatal("the status lacks the timer")
			return time.Time{}
		}

		s.pass(10 * time.Minute)
		if got := oldest(); !got.IsZero() {
			t.Errorf("a timer that is not due counts as parked since %v", got)
		}

		s.pause("sessions", true)
		s.pass(10 * time.Minute)
		if age := time.Since(oldest()).Round(time.Minute); age != 5*time.Minute {
			t.Errorf("the timer's age is %v, want the 5 minutes that it is overdue", age)
		}
	})
}

func TestTheReplayOfATimerWarnsOfNoOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		s.killTimers("car", "van")

		shown := must.Get(s.operator().Show(t.Context(), yekbar.StateDead, "idle", "car", operate.Related{Order: true}))
		if len(shown.OrderNotes) > 0 {
			t.Errorf("the timer is shown with the notes %q", shown.OrderNotes)
		}

		for _, choice := range []operate.Choice{{Consumer: "idle", IDs: []string{"car"}}, {Consumer: "idle", All: true}} {
			result := must.Get(applyPlan(s.operator().PlanReplay(t.Context(), choice, operate.ReplayOptions{})))
			if text := fmt.Sprintf("%+v", result); result.Changed != 1 || strings.Contains(text, "ordering key") {
				t.Errorf("the replay gives %s, want one timer and no warning", text)
			}
		}
	})
}

func TestACancelledTimerIsNotRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		s.killTimers("car", "van")
		both := operate.Choice{Consumer: "idle", IDs: []string{"car", "van"}}
		must.Get(applyPlan(s.operator().PlanDiscard(t.Context(), both)))
		s.send("car", "stop")
		s.pass(time.Second)

		result, _ := applyPlan(s.operator().PlanRestore(t.Context(), both, ""))
		if len(result.Skipped) != 1 || !strings.Contains(result.Skipped[0].Why.Error(), "cancelled") {
			t.Errorf("the restore skips %+v, want the cancelled timer", result.Skipped)
		}
		if timers := s.timers(); len(timers) != 1 || timers[0].MessageID != "van" {
			t.Errorf("%d timers are held, want only that of van", len(timers))
		}
	})
}

func TestARecoveryLeavesTimersAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		p := s.start()
		s.send("car", "beat")
		s.send("van", "beat")
		s.pass(10 * time.Minute)
		backup := s.store.Backup()
		s.send("car", "beat")
		s.pass(time.Minute)
		p.stop()

		// Both timers of the backup are due, but the lost message has moved one of them.
		s.store = backup
		s.pass(6 * time.Minute)
		options := recovering.Options{
			Brokers: []recovering.Broker{{Consumer: "sessions", Source: s.broker.Source("events")}},
			Wait:    time.Minute,
		}
		must.Get(applyPlan(recovering.PlanBegin(t.Context(), s.operator(), options)))
		s.start()
		must.Get(applyPlan(recovering.PlanFinish(t.Context(), s.operator(), options)))

		s.pass(time.Minute)
		s.wantClosed("van", "[m2]")
		s.wantClosed("car", "")
		s.pass(quiet)
		s.wantClosed("car", "[m3]")
	})
}
