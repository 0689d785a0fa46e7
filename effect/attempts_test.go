package effect_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/worker"
)

// deadlocking is a store whose BeginCall loses some deadlocks.
type deadlocking struct {
	*memtest.Store
	left int
}

func (s *deadlocking) BeginCall(ctx context.Context, consumer, id string, version yekbar.Version, repeat time.Duration) (storage.EffectCalls, bool, error) {
	s.left--
	if s.left >= 0 {
		return storage.EffectCalls{}, false, yekbar.ErrTransient
	}
	return s.Store.BeginCall(ctx, consumer, id, version, repeat)
}

// Neither unclear calls nor failed records use up the attempts that the ThenFunc needs.
func TestOnlyOwnFailuresOfAnEffectCount(t *testing.T) {
	for name, test := range map[string]struct{ unclear, deadlocks int }{"unclear calls": {22, 0}, "deadlocks of BeginCall": {0, 12}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, b, failed := newLab(t), &bank{answers: failures(slices.Repeat([]error{errTimeout}, test.unclear)...)}, false
				e, err := effect.New("charge", &deadlocking{l.store, test.deadlocks}, b.charge, func(ctx context.Context, tx tx, c *effect.Call, answer []byte) error {
					if !failed {
						failed = true
						return errors.New("not yet")
					}
					return put(ctx, tx, c, answer)
				}, effect.Config{Repeat: time.Hour})
				if err != nil {
					t.Fatal(err)
				}
				l.plan(e, order("o1"))
				l.run(e, "o1")
				l.wantState("o1", yekbar.StateApplied, "")
			})
		})
	}
}

// A call that is stuck may have taken effect, so its effect dies as unknown.
func TestAStuckCallIsUnclear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, release := newLab(t), make(chan struct{})
		e := l.effect(func(context.Context, *effect.Call) ([]byte, error) {
			<-release
			return nil, errTimeout
		}, nil, effect.Config{Timeout: time.Second})
		l.plan(e, order("o1"))
		l.runUntil(e, worker.Config{MaxAttempts: 1}, func() bool {
			dead := l.state("o1") == yekbar.StateDead
			if dead {
				close(release)
			}
			return dead
		})
		l.wantState("o1", yekbar.StateDead, yekbar.ReasonUnknown)
	})
}
