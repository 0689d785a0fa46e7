package operate

import (
	"errors"
	"testing"

	"github.com/yekbar-go/yekbar/internal/operator/lookup"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// changeOne applies a plan that must change one message.
func (s *shop) changeOne(p *Plan[Changes], err error) {
	s.t.Helper()
	must.Succeed(s.t, err)
	if r, err := p.Apply(s.t.Context(), ada); err != nil || len(r.Done) != 1 {
		s.t.Fatalf("Apply returned %+v, %v; want one changed message", r, err)
	}
}

func TestCommandsTakeAnIDAsItWasSent(t *testing.T) {
	for name, c := range map[string]struct{ source, id, key, typed string }{
		"long":             {"", longID, longID, longID},
		"long with source": {"/shop", longID, "eu|/shop " + longID, longID},
		"source":           {"/shop", "17", "/shop 17", "17"},
		"scope":            {"/shop", "17", "eu|/shop 17", "/shop 17"},
		"space":            {"", "a b", " a b", "a b"},
		"bar":              {"", "a|b", " a|b", "a|b"},
		"like a hash":      {"", "sha256:1", " sha256:1", "sha256:1"},
		"encoded":          {"/shop", "a b", "/shop a b", "a%20b"},
		"own ID":           {"/shop", "17", "own", "17"},
	} {
		t.Run(name, func(t *testing.T) {
			s, ctx := newShop(t), t.Context()
			s.Thorough = true
			s.put(letter("orders", c.source, c.id, "ann").deadIn("c", c.key))
			_, err := s.Claims(ctx, "c", c.typed)
			must.Succeed(s.t, err)
			d, err := s.Show(ctx, "dead", "c", c.typed, Related{})
			must.Succeed(s.t, err)
			if story, err := s.Story(ctx, c.typed, lookup.StoryOptions{}); err != nil || len(story.Steps) != 1 {
				t.Errorf("Story returned %+v, %v; want one step", story, err)
			}
			both := Choice{Consumer: "c", IDs: []string{c.typed, d.MessageID}}
			s.changeOne(s.PlanDiscard(ctx, both))
			s.changeOne(s.PlanRestore(ctx, both, ""))
			s.changeOne(s.PlanReplay(ctx, both, ReplayOptions{}))
			s.changeOne(s.PlanDue(ctx, both))
			for _, consumer := range []string{"", "c"} {
				if log, err := s.Audit(ctx, ListFilter{Consumer: consumer, MessageID: c.typed, Limit: 3}); err != nil || len(log.Entries) != 3 || log.Next == 0 {
					t.Errorf("Audit returned %+v, %v; want three of four entries", log.Entries, err)
				}
			}
		})
	}
}

func TestNoChangeGuessesItsMessage(t *testing.T) {
	s, ctx := newShop(t), t.Context()
	m := letter("orders", "", "17", "ann")
	s.put(m.deadIn("c", "payments|17"), m.appliedIn("c", "refunds|17"), m.appliedIn("d", "17"), m.appliedIn("d", "/shop 17"))
	for id, want := range map[string]error{"17": ErrRefused, "orders|17": ErrNotFound, "": ErrNotFound, "\xff": ErrNotFound} {
		plan, err := s.PlanDiscard(ctx, one("c", id))
		if err == nil {
			var r Changes
			if r, err = plan.Apply(ctx, ada); len(r.Skipped) > 0 {
				err = r.Skipped[0].Why
			}
		}
		if _, forget := s.PlanForget(ctx, "c", id); !errors.Is(err, want) || !errors.Is(forget, want) {
			t.Errorf("%q: discard returned %v, and forget %v; want %v", id, err, forget, want)
		}
	}
	must.Succeed(s.t, s.mem.Forget(ctx, "d", "17", ada))
	if _, err := s.PlanForget(ctx, "d", "17"); !errors.Is(err, ErrNotFound) {
		t.Errorf("a repeated forget returned %v, want it to leave the other message alone", err)
	}
}

func TestOutboxRestoreSendsOnlyTheNamedMessage(t *testing.T) {
	s, ctx := newShop(t), t.Context()
	long := letter("orders", "/a", longID, "ann")
	s.put(letter("orders", "/a", "17", "ann"), letter("orders", "/b", "17", "bob"), long)
	for position := range int64(3) {
		s.changeOne(s.PlanOutboxDiscard(ctx, OutboxChoice{Positions: []int64{position + 1}}))
	}
	for _, id := range []string{"17", "/a 17"} {
		if _, err := s.PlanOutboxRestore(ctx, one("", id), ""); !errors.Is(err, ErrRefused) {
			t.Errorf("the plan for %q returned %v, want ErrRefused", id, err)
		}
	}
	s.changeOne(s.PlanOutboxRestore(ctx, one("", "/b 17"), ""))
	s.changeOne(s.PlanOutboxRestore(ctx, one("", outboxID(&long.Message)), ""))
}
