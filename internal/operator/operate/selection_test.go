package operate

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// listed previews or applies a plan as the program does, and returns the IDs of all its messages.
func (s *shop) listed(p *Plan[Changes], dryRun bool) (ids []string, r Changes) {
	s.t.Helper()
	p = Listing(p, func(r *Changes) { ids = append(ids, idsOf(r.Done)...) })
	run := p.Apply
	if dryRun {
		run = p.Preview
	}

	r, err := run(s.t.Context(), ada)
	must.Succeed(s.t, err)
	return append(ids, idsOf(r.Done)...), r
}

// holdInKeys lets n messages die, which share some ordering keys. Every third has another error.
func (s *shop) holdInKeys(n, keys int) {
	for i := range n {
		h := &yekbar.HeldMessage{Consumer: "c", MessageID: fmt.Sprint("m-", i), State: yekbar.StateDead, Reason: yekbar.ReasonAttempts, Ordered: true}
		h.Message.OrderingKey = fmt.Sprint("key-", i%keys)
		h.Errors = []string{"no such article"}
		if i%3 == 0 {
			h.Errors = []string{"the shelf is locked"}
		}
		_, err := s.mem.Hold(s.t.Context(), h, storage.AnyVersion)
		must.Succeed(s.t, err)
	}
}

// storyOfChanges returns what some plans report, one after the other.
func storyOfChanges(t *testing.T, pageSize int, c Choice) (story []string) {
	s, ctx := newShop(t), t.Context()
	s.pageSize = pageSize
	s.holdInKeys(130, 61)

	for _, plan := range []func() (*Plan[Changes], error){
		func() (*Plan[Changes], error) { return s.PlanReplay(ctx, c, ReplayOptions{Batch: "b"}) },
		func() (*Plan[Changes], error) { return s.PlanReplay(ctx, c, ReplayOptions{Batch: "b"}) },
		func() (*Plan[Changes], error) {
			return s.PlanDue(ctx, Choice{Consumer: "c", All: true, Limit: c.Limit})
		},
		func() (*Plan[Changes], error) { return s.PlanStop(ctx, "b") },
		func() (*Plan[Changes], error) { return s.PlanDiscard(ctx, c) },
		func() (*Plan[Changes], error) { return s.PlanRestore(ctx, c, "") },
	} {
		p, err := plan()
		must.Succeed(t, err)
		for _, dryRun := range []bool{true, false} {
			ids, r := s.listed(p, dryRun)
			if r.Action == "stop" { // it begins with the newest messages
				slices.Sort(ids)
			}
			story = append(story, fmt.Sprint(r.Action, p.Question, ids, r.Changed, r.NotChanged, r.Warnings))
		}

		c, err := s.BehindDead(ctx, &Consumer{Name: "c", Dead: 130, Parked: 130})
		must.Succeed(t, err)
		story = append(story, fmt.Sprint(c))
	}
	return story
}

func TestPagesGiveTheSameResults(t *testing.T) {
	for _, limit := range []int{0, 1, 7, 8, 14, 100, 500} {
		for _, text := range []string{"", "no such article"} {
			c := Choice{Consumer: "c", All: true, Limit: limit, Error: text}
			want := storyOfChanges(t, messagesAtOnce, c)
			for _, pageSize := range []int{1, 7} {
				for i, got := range storyOfChanges(t, pageSize, c) {
					if got != want[i] {
						t.Fatalf("%+v, in pages of %d:\n%s\nwant\n%s", c, pageSize, got, want[i])
					}
				}
			}
		}
	}
}

// A page is read again after the person has agreed. It must not gain a message that was not counted.
func TestAPageTakesNoMessageThatDiedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := newShop(t), t.Context()
		s.pageSize = 3
		s.holdInKeys(10, 10)
		p, err := s.PlanDiscard(ctx, Choice{Consumer: "c", All: true})
		must.Succeed(t, err)

		<-time.After(time.Second)
		s.fail("parked", yekbar.StateDead, "it has an old position")
		s.fail("new", yekbar.StateDead, "it has a new position")
		must.Succeed(t, s.mem.Replay(ctx, "c", "m-0", storage.AnyVersion, nil, ada))
		s.fail("m-0", yekbar.StateDead, "it has died again")

		ids, r := s.listed(p, false)
		tookLater := slices.ContainsFunc(ids, func(id string) bool { return id == "parked" || id == "new" || id == "m-0" })
		if tookLater || r.Changed != 10 || r.NotChanged != 1 {
			t.Errorf("it discarded %q, and %d were not changed; want 10 of the 11 counted ones", ids, r.NotChanged)
		}
	})
}
