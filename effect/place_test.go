package effect_test

import (
	"context"
	"errors"
	"net/textproto"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/records/errorkind"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
	"github.com/yekbar-go/yekbar/worker"
)

func panickingCall(context.Context, *effect.Call) ([]byte, error) { panic("no client") }

func hangingCall(context.Context, *effect.Call) ([]byte, error) {
	time.Sleep(10 * time.Second) //nolint:forbidigo // the clock is testing/synctest's
	return nil, errors.New("too late")
}

func TestFailedCallsNameTheirPlace(t *testing.T) {
	for function, do := range map[string]effect.DoFunc{"panickingCall": panickingCall, "hangingCall": hangingCall} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t)
			e := l.effect(do, nil, effect.Config{Timeout: time.Second})
			l.plan(e, order("1"))
			l.runUntil(e, worker.Config{}, func() bool { return l.state("1") == yekbar.StateDead })
			for h, err := range l.store.Held(t.Context(), yekbar.HeldFilter{Consumer: name}) {
				if err != nil || !strings.Contains(h.Errors[len(h.Errors)-1], "effect_test."+function+" (place_test.go:") {
					t.Errorf("%s has the errors %q: %v", function, h.Errors, err)
				}
			}
		})
	}
}

func TestAnUnknownEffectKeepsTheFactsOfItsLastCall(t *testing.T) {
	for failure, want := range map[error]string{
		&textproto.Error{Code: 451, Msg: "later"}: "smtp 451",
		yekbar.ErrUnavailable:                     "unavailable", // the effect removes this mark
	} {
		synctest.Test(t, func(t *testing.T) {
			l, b := newLab(t), bank{answers: func(int) error { return failure }}
			e := l.effect(b.charge, nil, effect.Config{Timeout: time.Second, Repeat: 5 * time.Second})
			l.plan(e, order("1"))
			l.run(e, "1")
			l.wantState("1", yekbar.StateDead, yekbar.ReasonUnknown)
			for h, err := range l.store.Held(t.Context(), yekbar.HeldFilter{Consumer: name}) {
				if err != nil || errorkind.Stored(h.Errors[len(h.Errors)-1]).String() != want {
					t.Errorf("it has the errors %q, want the facts %q: %v", h.Errors, want, err)
				}
			}
		})
	}
}

func TestAnUnknownEffectSaysWhyItsRepeatsFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, b := newLab(t), bank{answers: func(int) error { return errors.New("the gateway is down") }}
		e := l.effect(b.charge, nil, effect.Config{Timeout: time.Second, Repeat: 5 * time.Second})
		l.plan(e, order("1"))
		l.run(e, "1")
		l.wantState("1", yekbar.StateDead, yekbar.ReasonUnknown)
		for h, err := range l.store.Held(t.Context(), yekbar.HeldFilter{Consumer: name}) {
			if err != nil || !errortext.Matches(h.Errors[len(h.Errors)-1], "the gateway is down … effects resolve") {
				t.Errorf("it has the errors %q: %v", h.Errors, err)
			}
		}
	})
}
