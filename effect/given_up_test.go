package effect_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/worker"
)

// runLogged runs a worker for a minute, and returns its log.
func (l lab) runLogged(e *effect.Effect[tx]) string {
	var log strings.Builder
	ctx, cancel := context.WithTimeout(l.Context(), time.Minute)
	defer cancel()

	w := must.Get(e.Worker(worker.Config{MaxAttempts: 2, Logger: slog.New(slog.NewTextHandler(&log, nil))}))
	must.Succeed(l, w.Run(ctx))
	return log.String()
}

// interruptedBy returns a call that succeeds, although a person removes its effect meanwhile.
func interruptedBy(remove func(context.Context, string, string, yekbar.Actor) error, b *bank) effect.DoFunc {
	return func(ctx context.Context, c *effect.Call) ([]byte, error) {
		if err := remove(ctx, name, c.ID, person); err != nil {
			return nil, err
		}
		wait.For(ctx, 5*time.Second)
		return b.charge(ctx, c)
	}
}

func TestTheAnswerToADroppedEffectIsLoggedAndKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, b := newLab(t), &bank{}
		discard := func(ctx context.Context, consumer, id string, by yekbar.Actor) error {
			return l.store.Discard(ctx, consumer, id, storage.AnyVersion, by)
		}
		e := l.effect(interruptedBy(discard, b), put, effect.Config{})
		l.plan(e, order("o1"))

		log := l.runLogged(e)
		if strings.Count(log, `level=WARN msg="a call has succeeded, but its effect was given up`) != 1 || strings.Contains(log, "card of") {
			t.Errorf("want one warning, without the answer, in the log:\n%s", log)
		}

		// The warning advises this.
		must.Succeed(t, l.store.Restore(t.Context(), name, "o1", person))
		l.run(e, "o1")
		l.wantState("o1", yekbar.StateApplied, "")
		b.wantCalls(t, 1, 1)
	})
}

func TestTheAnswerToAForgottenEffectIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		e := l.effect(interruptedBy(l.store.Forget, &bank{}), put, effect.Config{})
		l.plan(e, order("o1"))

		if log := l.runLogged(e); !strings.Contains(log, `level=WARN msg="a call has succeeded, but its effect is no longer`) {
			t.Errorf("want a warning in the log:\n%s", log)
		}
	})
}

// A DoFunc or a ThenFunc may call other parts of Yekbar, whose errors are about other messages.
func TestAnErrorAboutAnotherMessageIsAFailureOfTheEffect(t *testing.T) {
	for reason, failure := range map[string]error{
		yekbar.ReasonPermanent: &yekbar.ConflictError{Consumer: "billing", MessageID: "o1"},
		yekbar.ReasonAttempts:  yekbar.ErrNotHeld,
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t)
			do := func(_ context.Context, c *effect.Call) ([]byte, error) {
				if c.ID == "fails-in-the-call" {
					return nil, effect.NotDone(failure)
				}
				return nil, nil
			}
			e := l.effect(do, func(context.Context, tx, *effect.Call, []byte) error { return failure }, effect.Config{})
			l.plan(e, order("fails-in-the-call"), order("fails-afterwards"))

			l.runLogged(e)
			l.wantState("fails-in-the-call", yekbar.StateDead, reason)
			l.wantState("fails-afterwards", yekbar.StateDead, reason)
		})
	}
}
