package effect_test

import (
	"context"
	"errors"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
)

// A call may depend on its type. An origin only comes with the headers that a handler has copied.
func TestAnEffectConflictsByItsTypeButNotByItsOrigin(t *testing.T) {
	l, b := newLab(t), &bank{}
	e := l.effect(b.charge, nil, effect.Config{})
	for _, c := range []struct {
		messageType, origin string
		conflicts           bool
	}{{"charge", "eu", false}, {"charge", "us", false}, {"", "eu", false}, {"refund", "eu", true}} {
		m := order("o1")
		m.Type = c.messageType
		m.Header.Add(yekbar.OriginHeader, c.origin)

		err := l.store.InTx(t.Context(), func(ctx context.Context, tx tx) error { return e.Plan(ctx, tx, m) })
		if isConflict := errors.As(err, new(*yekbar.ConflictError)); isConflict != c.conflicts || (err != nil && !isConflict) {
			t.Errorf("%+v: Plan returned %v", c, err)
		}
	}
}
