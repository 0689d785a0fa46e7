package effect_test

import (
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
)

func TestAPlannedEffectKeepsItsIDUnderANewScope(t *testing.T) {
	l, b := newLab(t), &bank{}
	l.plan(l.effect(b.charge, put, effect.Config{}), order("o1"))
	scoped := yekbar.Config{Scope: func(*yekbar.Message) string { return "eu" }}
	l.run(l.effect(b.charge, put, effect.Config{Consumer: scoped}), "o1")
	b.wantCalls(t, 1, 1)
	if c, err := l.store.Claim(t.Context(), name, "o1"); err != nil || string(c.Result) != "charged card of o1" {
		t.Errorf("the stored answer is %q, with error %v", c.Result, err)
	}
}
