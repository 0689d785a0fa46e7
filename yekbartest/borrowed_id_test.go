package yekbartest_test

import (
	"cmp"
	"context"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/yekbartest"
)

func TestAnEffectIDFromAnEmptyMessageIDIsFound(t *testing.T) {
	for name, c := range map[string]struct {
		id    func(*yekbar.Message) string
		wrong bool
	}{
		"with a separator": {func(m *yekbar.Message) string { return "charge-" + m.ID }, true},
		"in the middle":    {func(m *yekbar.Message) string { return "order/" + m.ID + "/charge" }, true},
		"derived":          {func(*yekbar.Message) string { return "" }, false},
		"with a fallback":  {func(m *yekbar.Message) string { return cmp.Or(m.ID, string(m.Payload)) }, false},
		"with the order":   {func(m *yekbar.Message) string { return m.ID + string(m.Payload) }, false},
	} {
		consumer := func(s yekbar.Store[*memstore.Tx]) (*yekbar.Consumer[*memstore.Tx], error) {
			charges := must.Get(effect.New("charge", s, func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }, nil, effect.Config{}))
			return yekbar.NewConsumer("orders", s, func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				return charges.PlanJSON(ctx, tx, c.id(m), 900)
			}, yekbar.Config{ID: yekbar.FromJSON("0").ID})
		}
		err := yekbartest.Try(t, yekbartest.Fixture[*memstore.Tx]{
			Messages: []*yekbar.Message{{Payload: []byte("[1]")}, {Payload: []byte("[2]")}},
			New: func(testing.TB) yekbartest.Instance[*memstore.Tx] {
				return yekbartest.Instance[*memstore.Tx]{Store: memtest.New(), Consumer: consumer}
			},
		})
		if (err != nil) != c.wrong || c.wrong && !strings.Contains(err.Error(), "m.ID") {
			t.Errorf("%s: got %v, want a failure: %v", name, err, c.wrong)
		}
	}
}
