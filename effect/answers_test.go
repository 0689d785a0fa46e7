package effect_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
)

// A smallStore has no room for answers.
type smallStore struct{ *memtest.Store }

func (smallStore) SetAnswer(context.Context, string, string, []byte) error { return yekbar.ErrTooLarge }

// If the change fails and the answer can't be stored, the effect must not look as if its
// call had failed.
func TestAnAnswerThatIsNotStored(t *testing.T) {
	for _, failure := range []error{errors.New("a bug"), yekbar.Permanent(errors.New("no such order"))} {
		synctest.Test(t, func(t *testing.T) {
			l, b := newLab(t), &bank{}
			e, err := effect.New(name, smallStore{l.store}, b.charge, func(context.Context, tx, *effect.Call, []byte) error { return failure }, effect.Config{})
			if err != nil {
				t.Fatal(err)
			}
			l.plan(e, order("o1"))
			l.run(e, "o1")
			l.wantState("o1", yekbar.StateDead, yekbar.ReasonUnknown)
			b.wantCalls(t, 1, 1)
		})
	}
}

// The error of a call is cut before it is stored.
func TestALongErrorOfACall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, b := newLab(t), &bank{answers: failures(errors.New(strings.Repeat("x", 1<<20)))}
		e := l.effect(b.charge, nil, effect.Config{})
		l.plan(e, order("o1"))
		l.run(e, "o1")
		for h, err := range l.store.Held(t.Context(), yekbar.HeldFilter{Consumer: name}) {
			if n := len(strings.Join(h.Errors, "")); n == 0 || n > 8<<10 || err != nil {
				t.Errorf("the stored errors have %d bytes: %v", n, err)
			}
		}
	})
}
