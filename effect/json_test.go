package effect_test

import (
	"context"
	"math"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func TestAnAnswerOfAnotherTypeCausesNoSecondCall(t *testing.T) {
	l, calls := newLab(t), 0
	do := effect.DoJSON(func(_ context.Context, _ *effect.Call, c charge) (string, error) { calls++; return c.Card, nil })
	wrong := l.effect(do, effect.ThenJSON(paid), effect.Config{})
	l.plan(wrong, &yekbar.Message{ID: "1", Payload: []byte(`{"card": "4242"}`)}, order("no-JSON"))
	l.run(wrong, "1", "no-JSON")
	l.wantState("1", yekbar.StateDead, yekbar.ReasonPermanent)
	l.wantState("no-JSON", yekbar.StateDead, yekbar.ReasonPermanent)
	if err := l.store.Replay(t.Context(), name, "1", storage.AnyVersion, nil, person); err != nil {
		t.Fatal(err)
	}
	l.run(l.effect(do, effect.ThenJSON(func(ctx context.Context, tx tx, c *effect.Call, _ charge, answer string) error {
		return put(ctx, tx, c, []byte(answer))
	}), effect.Config{}), "1")
	l.wantPaid("1", "4242")
	if calls != 1 {
		t.Errorf("%d calls, want 1", calls)
	}
}

func TestValuesThatJSONLacks(t *testing.T) {
	c := &effect.Call{Message: &yekbar.Message{Payload: []byte("1")}}
	do := effect.DoJSON(func(context.Context, *effect.Call, int) (float64, error) { return math.NaN(), nil })
	if _, err := do(t.Context(), c); kindOf(err) != "unclear" {
		t.Errorf("a call whose answer can't be written is %q", kindOf(err))
	}
	if err := newLab(t).effect(do, nil, effect.Config{}).PlanJSON(t.Context(), nil, "1", math.NaN()); !yekbar.IsPermanent(err) {
		t.Errorf("PlanJSON returned %v, want a permanent error", err)
	}
	got := &payment{}
	then := effect.ThenJSON(func(_ context.Context, _ tx, _ *effect.Call, _ int, p *payment) error { got = p; return nil })
	if err := then(t.Context(), nil, c, nil); err != nil || got != nil {
		t.Errorf("an empty answer is %v, %v; want nil", got, err)
	}
}
