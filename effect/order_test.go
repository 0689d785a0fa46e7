package effect_test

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
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/worker"
)

// runFor runs a worker for a time, and returns its figures.
func (l lab) runFor(d time.Duration, e *effect.Effect[tx], c worker.Config) worker.Stats {
	l.Helper()
	c.Logger = slog.New(slog.DiscardHandler)
	w := must.Get(e.Worker(c))

	ctx, cancel := context.WithTimeout(l.Context(), d)
	defer cancel()
	must.Succeed(l, w.Run(ctx))
	return w.Stats()
}

func planChargeAndRefund(l lab, b *bank) *effect.Effect[tx] {
	b.answers = failures(errTimeout)
	e := l.effect(b.charge, put, effect.Config{})
	l.plan(e, &yekbar.Message{ID: "charge", OrderingKey: "ada"}, &yekbar.Message{ID: "refund", OrderingKey: "ada"})
	return e
}

func TestARefundWaitsWhileItsChargeIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, b := newLab(t), &bank{}
		e := planChargeAndRefund(l, b)
		l.runFor(time.Minute, e, worker.Config{})
		l.wantState("charge", yekbar.StateDead, yekbar.ReasonUnknown)
		l.wantState("refund", yekbar.StateParked, yekbar.ReasonPlanned)

		// Other customers don't wait.
		l.plan(e, &yekbar.Message{ID: "other", OrderingKey: "bob"})
		l.runFor(time.Minute, e, worker.Config{})
		l.wantState("other", yekbar.StateApplied, "")
		b.wantCalls(t, 2, 2)

		must.Succeed(t, l.store.EffectDone(t.Context(), name, "charge", storage.AnyVersion, []byte("charged"), person))
		l.runFor(time.Minute, e, worker.Config{})
		l.wantState("refund", yekbar.StateApplied, "")
		b.wantCalls(t, 3, 3)
	})
}

func TestWithGoOnAnEffectPassesAnUnknownOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.runFor(time.Minute, planChargeAndRefund(l, &bank{}), worker.Config{DeadKeys: worker.GoOn})
		l.wantState("charge", yekbar.StateDead, yekbar.ReasonUnknown)
		l.wantState("refund", yekbar.StateApplied, "")
	})
}

func TestABrokenEffectWithFourKeysPausesAndHeals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var repaired atomic.Bool
		l := newLab(t)
		e := l.effect(func(context.Context, *effect.Call) ([]byte, error) {
			if repaired.Load() {
				return nil, nil
			}
			return nil, yekbar.Permanent(effect.NotDone(errors.New("no such template")))
		}, nil, effect.Config{})
		for i := range 40 {
			l.plan(e, &yekbar.Message{ID: fmt.Sprint("mail-", i), OrderingKey: fmt.Sprint("k", i%4)})
		}

		if s := l.runFor(2*time.Minute, e, worker.Config{}); s.Pauses != 1 {
			t.Errorf("the worker has paused %d times, want once", s.Pauses)
		}
		repaired.Store(true)
		if s := l.runFor(2*time.Minute, e, worker.Config{}); s.Applied != 40 {
			t.Errorf("%d of 40 effects have healed", s.Applied)
		}
	})
}
