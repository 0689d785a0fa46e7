package effects_test

import (
	"context"
	"errors"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

func TestOnlyARateNeedsVersion6(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, s *site) {
		s.startBank(func(bankCall) bool { return true })
		limited, free := s.start(nil, effect.Config{Rate: 50}), s.start(nil, effect.Config{})
		charge := func(p *process, orders ...string) {
			for _, order := range orders {
				p.place(order, nil)
			}
			p.settle()
			for _, order := range orders {
				if h := p.held(order); h.State != "" {
					t.Errorf("%s is %s: %q", order, h.State, h.Errors)
				}
			}
		}
		charge(limited, "o1", "o2", "o3")

		tables, _ := yekbar.Find[*sqlstore.Store](limited.store)
		if err := tables.MigrateTo(t.Context(), 4); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		if err := perform(ctx, limited.charges); !errors.Is(err, yekbar.ErrNotMigrated) {
			t.Errorf("a worker with a rate returned %v, want ErrNotMigrated", err)
		}
		charge(free, "o4")
	})
}
