package advice

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/service/alarms"
	"github.com/yekbar-go/yekbar/worker"
)

const eightDays = 8 * 24 * time.Hour

func TestAdviceAboutPausesDuringAnAlarm(t *testing.T) {
	recoverAndResume := func(s *site) {
		s.wantAlarmHolds("charge")
		recoverFully(s)
		if by, _, err := s.store.Paused(s.Context(), "charge"); by != ada {
			s.Errorf("after the recovery, the effect is paused by %v, with error %v; want the person's pause", by, err)
		}
		pausing("charge", false)(s)
		s.takeLogs()
	}

	follow(t, []row{
		{
			name:  "a person has paused the effect before the alarm",
			says:  "first complete the steps of yekbar recover",
			in:    checks,
			cause: steps(restoreWaitingCalls, pausing("charge", true), restart),
			ways:  ways{"recover, and resume": recoverAndResume},
		},
		{
			name:  "a person has paused the effect after the alarm",
			says:  "first complete the steps of yekbar recover",
			in:    checks,
			cause: steps(restoreWaitingCalls, restart, pausing("charge", true)),
			ways:  ways{"recover, and resume": recoverAndResume},
		},
		{
			name:  "everything was paused before the alarm",
			says:  "first complete the steps of yekbar recover",
			in:    checks,
			cause: steps(restoreWaitingCalls, pausingAll(true), restart),
			ways: ways{"recover, which asks whether this is a copy": func(s *site) {
				s.wantAlarmHolds("charge")
				_, err := recovering.PlanBegin(s.Context(), s.told("yekbar recover"), s.recoveryOfOrders())
				s.message = fmt.Sprint(err)
				s.told("yekbar resume --all")
				pausingAll(false)(s)

				s.wantAlarmHolds("charge")
				recoverFully(s)
			}},
		},
	})
}

func TestOnlyARecoveryEndsAnAlarm(t *testing.T) {
	beginRecovery := func(s *site) {
		plan, err := recovering.PlanBegin(s.Context(), s.operator(), s.recoveryOfOrders())
		apply(s, plan, err)
	}
	cancelRecovery := func(s *site) {
		plan, err := recovering.PlanCancel(s.Context(), s.operator())
		apply(s, plan, err)
	}

	// Each case returns the name of an effect with waiting calls.
	for name, afterAlarm := range map[string]func(*site) string{
		"not eight days": func(s *site) string {
			s.stopAll()
			s.pass(eightDays)
			return "charge"
		},
		"not a pause of everything, and its end": func(s *site) string {
			steps(pausingAll(true), pausingAll(false))(s)
			return "charge"
		},
		"not a cancelled recovery": func(s *site) string {
			steps(beginRecovery, cancelRecovery)(s)
			return "charge"
		},
		"not a cancelled recovery that has paused a new effect": func(s *site) string {
			beginRecovery(s)
			s.runAlone("refund", worker.Config{}, &yekbar.Message{ID: "1"})
			cancelRecovery(s)
			return "refund"
		},
		"not for an effect that is new after eight days": func(s *site) string {
			s.stopAll()
			s.pass(eightDays)
			s.runAlone("refund", worker.Config{}, &yekbar.Message{ID: "1"})
			return "refund"
		},
		"not for a new effect that has joined the pause of everything": func(s *site) string {
			pausingAll(true)(s)
			s.runAlone("refund", worker.Config{}, &yekbar.Message{ID: "1"})
			pausingAll(false)(s)
			return "refund"
		},
		"not a rename of the effect": func(s *site) string {
			s.runAlone("pay", formerly("charge"))
			return "pay"
		},
		"not a rename of the consumer to a name with settings": func(s *site) string {
			must.Succeed(s, s.store.ChangeSettings(s.Context(), "inventory", func(*settings.Settings, time.Time) {}))
			must.Succeed(s, s.store.Register(s.Context(), storage.Registration{Consumer: "inventory", FormerNames: []string{"stock"}}))
			return "charge"
		},
		"not the removal of the consumer": func(s *site) string {
			s.stopAll()
			s.pass(time.Hour)
			plan, err := s.operator().PlanConfirmRemoval(s.Context(), "stock")
			apply(s, plan, err)
			return "charge"
		},
		"not a worker that rewrites the settings": func(s *site) string {
			must.Succeed(s, s.store.ChangeSettings(s.Context(), "stock", func(c *settings.Settings, _ time.Time) { *c = settings.Settings{} }))
			return "charge"
		},
		"not a person who makes a call due, or lets it be repeated": func(s *site) string {
			must.Succeed(s, s.store.MakeDue(s.Context(), "charge", "4", storage.AnyVersion, ada))
			for h, err := range s.store.Held(s.Context(), yekbar.HeldFilter{Consumer: "charge", MessageID: "5"}) {
				must.Succeed(s, err)
				h.State = yekbar.StateDead
				h.Reason = yekbar.ReasonUnknown
				must.Get(s.store.Hold(s.Context(), h, storage.AnyVersion))
			}
			must.Succeed(s, s.store.RepeatEffect(s.Context(), "charge", "5", storage.AnyVersion, "", ada))
			return "charge"
		},
	} {
		onSite(t, name, func(s *site) {
			steps(restoreWaitingCalls, restart)(s)
			held := afterAlarm(s)
			s.wantAlarmHolds(held)

			plan, err := recovering.PlanNothingRestored(s.Context(), s.operator())
			apply(s, plan, err)
			before := s.allCharges()
			s.runAlone(held, worker.Config{})
			if s.allCharges() == before || s.hasAlarm() {
				s.Error("the person has said that nothing was restored, but the alarm or its pause stays")
			}
		})
	}
}

func TestAnAlarmHoldsTheEffectsThatARecoveryKeepsPaused(t *testing.T) {
	onSite(t, "and lets the marked ones go on", func(s *site) {
		steps(restoreWaitingCalls, restart)(s)
		s.runAlone("receipt", worker.Config{}, &yekbar.Message{ID: "1"})
		options := s.recoveryOfOrders()
		plan, err := recovering.PlanBegin(s.Context(), s.operator(), options)
		apply(s, plan, err)
		restart(s)

		options.KeepPaused = []string{"receipt"}
		plan, err = recovering.PlanFinish(s.Context(), s.operator(), options)
		apply(s, plan, err)
		s.order(1)
		restart(s)
		s.wantExact()

		if err := s.store.SetPaused(s.Context(), "receipt", false, ada); err == nil {
			s.Error("the effect that is kept paused was resumed")
		}
		s.runAlone("receipt", worker.Config{})
		s.wantExact()

		done, err := s.operator().PlanDone(s.Context(), operate.Choice{Consumer: "charge", All: true}, nil)
		apply(s, done, err)
		plan, err = recovering.PlanFinish(s.Context(), s.operator(), s.recoveryOfOrders())
		apply(s, plan, err)
		if _, paused, err := s.store.Paused(s.Context(), "receipt"); paused || err != nil || s.hasAlarm() {
			s.Errorf("after the second finish, paused is %t, with error %v; want no pause and no alarm", paused, err)
		}
	})
}

// A process keeps running on a dump, while a worker elsewhere raises the alarm.
func TestACopyAdvisesNoResumeDuringAnAlarm(t *testing.T) {
	onSite(t, "in Health and doctor", func(s *site) {
		startingOnADump(s)
		must.Succeed(s, recovery.RaiseAlarm(s.Context(), s.store, "stock"))
		s.pass(time.Minute)

		health := fmt.Sprint(s.pods[0].app.Health())
		if strings.Contains(health, "yekbar resume") || strings.Count(health, "yekbar recover --reason TEXT") != 2 {
			s.Errorf("the effect and the relay must both name the recovery, and no resume. Health is: %s", health)
		}
		if advice := strings.Join(s.findings(), "\n"); strings.Contains(advice, "yekbar resume") {
			s.Errorf("doctor says:\n%s", advice)
		}

		pausingAll(false)(s)
		s.wantNoCharge()
	})
}

// An effect has no pause just after the alarm, or if its worker was killed before it stored the pause.
func TestAnAlarmHoldsAnEffectWithoutAPause(t *testing.T) {
	onSite(t, "and pauses it", func(s *site) {
		deploying(release{})(s)
		must.Succeed(s, recovery.RaiseAlarm(s.Context(), s.store, "stock"))
		s.order(2)
		s.pass(time.Hour)
		if by, _, err := s.store.Paused(s.Context(), "charge"); by != settings.Alarm() || s.allCharges() != 3 {
			s.Fatalf("%d charges, paused by %v, error %v; want 3 charges and the alarm's pause", s.allCharges(), by, err)
		}

		s.see(checks, "claims are missing")
		plan, err := recovering.PlanNothingRestored(s.Context(), s.told(settings.NothingRestored))
		apply(s, plan, err)
		s.takeLogs()
		s.wantAllWell()
	})
}

// Before schema version 12, workers stored an alarm only in the settings.
func TestAnAlarmInTheSettingsHoldsOnlyEffectsThatAreStillPaused(t *testing.T) {
	pause := func(by yekbar.Actor, paused bool) func(*site) {
		return func(s *site) {
			must.Succeed(s, s.store.SetPaused(s.Context(), "charge", paused, by))
			s.pass(time.Second)
		}
	}
	byAlarm, byPerson, resume := pause(settings.Alarm(), true), pause(ada, true), pause(ada, false)

	for name, c := range map[string]struct {
		before, after func(*site)
		holds         bool
	}{
		"paused by the alarm":             {byAlarm, steps(), true},
		"paused by a person before":       {byPerson, steps(), true},
		"paused once more":                {byAlarm, byPerson, true},
		"resumed":                         {byAlarm, resume, false},
		"resumed, and paused later":       {byAlarm, steps(resume, byPerson), false},
		"resumed, and everything paused":  {byAlarm, steps(resume, pausingAll(true)), false},
		"never paused until a later time": {steps(), byPerson, false},
	} {
		onSite(t, name, func(s *site) {
			steps(deploying(release{}), (*site).stopAll, c.before)(s)

			// The alarm is stored last, because today no effect can be resumed during it.
			lostAt := time.Now()
			steps(waiting(time.Second), c.after, waiting(eightDays))(s)
			must.Succeed(s, s.store.ChangeSettings(s.Context(), "stock", func(c *settings.Settings, _ time.Time) { c.LostAt = lostAt }))

			if c.holds {
				s.wantAlarmHolds("charge")
				sayNothingRestored(s)
			}
			steps(pausingAll(false), pausing("charge", false), restart)(s)
			s.wantAllWell()
		})
	}
}

// restoreWaitingCalls restores a backup in which the calls of the orders 4 to 6 wait. They were
// made since, and three more orders were handled. No worker has started on the backup yet.
func restoreWaitingCalls(s *site) {
	steps(deploying(release{}), pausing("charge", true), deploying(release{}), (*site).stopAll, pausing("charge", false))(s)
	backup := s.store.Backup()
	steps(deploying(release{}), (*site).stopAll)(s)
	s.wantExact()
	s.store = backup
}

// wantAlarmHolds tries each way to resume an effect, and runs its worker. No call may follow, and
// each advice must lead to the recovery. It keeps the refusal of the resume in s.message.
func (s *site) wantAlarmHolds(name string) {
	s.Helper()
	if !s.hasAlarm() {
		s.Error("the metrics have no alarm")
	}

	status := must.Get(s.operator().Status(s.Context(), operate.StatusOptions{}))
	if status.RestoreAlarm == nil {
		s.Error("the status has no alarm")
	}
	advice := s.findings()
	for _, still := range status.Standstills {
		advice = append(advice, still.Mend)
	}
	if all := strings.Join(advice, "\n"); strings.Contains(all, "yekbar resume") || !strings.Contains(all, "claims are missing") {
		s.Errorf("doctor and the status must report the alarm, and advise no resume. They say:\n%s", all)
	}

	_, err := s.operator().PlanPause(s.Context(), name, false)
	s.message = fmt.Sprint(err)
	if !errors.Is(err, operate.ErrRefused) || !strings.Contains(s.message, "yekbar recover") {
		s.Errorf("yekbar resume returned %v, want a refusal that names yekbar recover", err)
	}
	if err := s.store.SetPaused(s.Context(), name, false, ada); !strings.Contains(fmt.Sprint(err), "yekbar recover") {
		s.Errorf("SetPaused returned %v, want an error that names yekbar recover", err)
	}

	s.runAlone(name, worker.Config{})
	s.wantChargedOnce()
}

// wantChargedOnce is wantExact for a database that may lack the bookings of some orders.
func (s *site) wantChargedOnce() {
	s.Helper()
	if n := s.allCharges(); n != s.orders {
		s.Fatalf("%d orders were charged %d times", s.orders, n)
	}
}

// runAlone plans some calls of an effect, and runs a process with nothing but that effect for a while.
func (s *site) runAlone(name string, config worker.Config, calls ...*yekbar.Message) {
	e := must.Get(effect.New[tx](name, s.store, s.charge, nil, effect.Config{}))
	for _, m := range calls {
		must.Succeed(s, s.store.InTx(s.Context(), func(ctx context.Context, tx tx) error { return e.Plan(ctx, tx, m) }))
	}

	config.Logger = slog.New(slog.DiscardHandler)
	ctx, cancel := context.WithTimeout(s.Context(), 30*time.Second)
	defer cancel()
	must.Succeed(s, must.Get(e.Worker(config)).Run(ctx))
}

func (s *site) hasAlarm() bool { return must.Get(alarms.Read(s.Context(), s.store)).Restored }

func (s *site) allCharges() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, charges := range s.charges {
		n += charges
	}
	return n
}
