package advice

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
)

func TestAdviceAboutStandstills(t *testing.T) {
	noTable := fmt.Errorf("%w: the table stock is missing", yekbar.ErrEnvironment)
	// A message that has failed often is tried every five minutes.
	removeCause := steps(repairOtherSystem, waiting(5*time.Minute))

	follow(t, []row{
		{
			name:  "no worker",
			says:  "start its workers",
			in:    checks,
			cause: steps(deploying(release{}), (*site).stopAll, waiting(5*time.Minute)),
			ways:  ways{"start one": restart},
		},
		{
			name:  "a person's pause",
			says:  "when it may go on, run yekbar resume stock --reason TEXT",
			in:    checks,
			cause: steps(deploying(release{}), pausing("stock", true)),
			ways: ways{"resume": func(s *site) {
				s.see(logs, "was paused")
				pausing("stock", false)(s)
			}},
		},
		{
			name:  "the pause of everything",
			says:  "when they may go on, run yekbar resume --all --reason TEXT",
			in:    checks,
			cause: steps(deploying(release{}), pausingAll(true)),
			ways: ways{"resume": func(s *site) {
				s.see(logs, "was paused")
				pausingAll(false)(s)
			}},
		},
		{
			name: "an unfinished recovery",
			says: "a recovery is not finished",
			in:   checks,
			cause: func(s *site) {
				deploying(release{})(s)
				s.stopAll()
				plan, err := recovering.PlanBegin(s.Context(), s.operator(), s.recoveryOfOrders())
				apply(s, plan, err)
				restart(s)
			},
			ways: ways{"finish it": func(s *site) {
				plan, err := recovering.PlanFinish(s.Context(), s.told("--finish"), s.recoveryOfOrders())
				apply(s, plan, err)
				s.see(logs, "was paused")
			}},
		},
		{
			name:  "every message fails",
			says:  "remove the cause, and it goes on by itself",
			in:    checks,
			cause: handlerFails(many, errDown),
			ways: ways{
				"remove the cause": repairOtherSystem,
				"go back to the last release": func(s *site) {
					s.deploy(release{})
					s.see(logs, "the worker tries one message at a time until one succeeds")
				},
			},
		},
		{
			name:  "a table is missing for every message",
			says:  "has paused itself: the database doesn't fit the handler",
			in:    checks,
			cause: handlerFails(many, noTable),
			ways:  ways{"create it": repairOtherSystem, "go back to the last release": deploying(release{})},
		},
		{
			name:  "a table is missing for one message",
			says:  "correct the handler or the database, and they go on by themselves",
			in:    checks,
			cause: steps(handlerFails(1, noTable), waiting(5*time.Minute)),
			ways:  ways{"create it": removeCause},
		},
		{
			name:  "the only messages fail",
			says:  "makes no progress",
			in:    checks,
			cause: steps(handlerFails(3, yekbar.RetryAfter(errDown, time.Minute)), waiting(6*time.Minute)),
			ways:  ways{"remove the cause": removeCause},
		},
		{
			name:  "the broker is down",
			says:  "read the errors in its log",
			in:    checks,
			cause: steps(deploying(release{}), func(s *site) { s.subscription("orders").SetOutage(true) }, waiting(time.Minute)),
			ways: ways{"start it": func(s *site) {
				s.see(logs, "the broker is unavailable")
				s.subscription("orders").SetOutage(false)
			}},
		},
		{
			name: "the broker has lost messages",
			says: "have the producers send these messages again with the same IDs",
			in:   checks,
			cause: func(s *site) {
				deploying(release{})(s)
				s.stopAll()
				s.order(5)
				s.subscription("orders").Trim("orders", 1)
				restart(s)
			},
			ways: ways{"send them again": func(s *site) {
				s.takeLogs()
				s.sendCopies()
				plan, err := s.told("yekbar consumers confirm stock --loss --reason TEXT").PlanConfirmLoss(s.Context(), "stock")
				apply(s, plan, err)
			}},
		},
	})
}

func pausing(consumer string, paused bool) func(*site) {
	return func(s *site) {
		plan, err := s.operator().PlanPause(s.Context(), consumer, paused)
		apply(s, plan, err)
		s.pass(moment)
	}
}

func pausingAll(paused bool) func(*site) {
	return func(s *site) {
		plan, err := s.operator().PlanPauseAll(s.Context(), paused)
		apply(s, plan, err)
		s.pass(moment)
	}
}

func (s *site) recoveryOfOrders() recovering.Options {
	return recovering.Options{Brokers: []recovering.Broker{{Source: s.source("orders")}}, WorkersStopped: true, Wait: time.Minute}
}

// handlerFails sends orders that get an error until the other system is repaired.
func handlerFails(orders int, err error) func(*site) {
	return func(s *site) {
		s.down.Store(true)
		s.order(orders)
		s.deploy(release{handler: first(func(context.Context, *yekbar.Message) error {
			if s.down.Load() {
				return err
			}
			return nil
		})})
	}
}
