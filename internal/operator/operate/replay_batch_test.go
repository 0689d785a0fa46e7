package operate

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// fail holds a message of "c" with this error.
func (s *shop) fail(id string, state yekbar.State, text string) {
	s.t.Helper()
	_, err := s.mem.Hold(s.t.Context(), &yekbar.HeldMessage{Consumer: "c", MessageID: id, State: state, Reason: yekbar.ReasonAttempts, Errors: []string{text}}, storage.AnyVersion)
	must.Succeed(s.t, err)
}

// countedCause lets n messages die, and returns the choice of a page that has counted them.
func (s *shop) countedCause(n int) Choice {
	s.t.Helper()
	c := Choice{Consumer: "c", All: true, Cause: errortext.ID(errortext.Pattern("no such article 1"))}
	for i := range n {
		id := fmt.Sprint("m-", i)
		s.fail(id, yekbar.StateDead, fmt.Sprint("no such article ", i))
		h, err := s.search().Held(s.t.Context(), "c", id)
		must.Succeed(s.t, err)
		c.Positions = append(c.Positions, h.Position)
	}
	return c
}

func (s *shop) send(c Choice, r ReplayOptions) Changes {
	p, err := s.PlanReplay(s.t.Context(), c, r)
	var result Changes
	if err == nil {
		result, err = p.Apply(s.t.Context(), ada)
	}
	if err != nil || result.Err() != nil {
		s.t.Errorf("the replay failed: %v, %v", err, result.Err())
	}
	return result
}

func TestAReplayChangesWhatWasCounted(t *testing.T) {
	for _, limit := range []int{0, 10} {
		s, r := newShop(t), ReplayOptions{Batch: NewBatchID()}
		s.fail("dies later", yekbar.StateParked, "no such article 7")
		s.fail("overlaps", yekbar.StateDead, "no such article 7 in stock")
		c := s.countedCause(600)
		c.Limit = limit
		s.fail("dies later", yekbar.StateDead, "no such article 7")
		want := len(oldest(c.Positions, limit))

		var group sync.WaitGroup
		done := make([][]Chosen, 3)
		for i := range done {
			group.Go(func() { done[i] = s.send(c, r).Done })
		}
		group.Wait()
		s.fail("m-0", yekbar.StateDead, "no such article 0")
		again := s.send(c, r)
		b, err := s.Batch(t.Context(), again.Batch)
		if n := len(slices.Concat(done...)); n != want || len(again.Done) != 0 || err != nil || b.Messages != want || b.Died != 1 || b.Cause != c.Cause {
			t.Errorf("limit %d: %d were replayed, then %d more; the batch is %+v, %v", limit, n, len(again.Done), b, err)
		}
		c.Positions = []int64{}
		if len(s.send(c, ReplayOptions{}).Done) != 0 {
			t.Error("no positions chose messages")
		}
	}
}

func TestAPacedReplayIsStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := newShop(t), t.Context()
		c, r := s.countedCause(600), ReplayOptions{Batch: "b", Pace: 10}
		must.Succeed(s.t, s.mem.Discard(ctx, "c", "parked", storage.AnyVersion, ada))
		s.send(c, r)
		<-time.After(time.Second)
		taken, err := s.mem.TakeDue(ctx, "c", 1000, time.Hour)
		must.Succeed(s.t, err)
		p, err := s.PlanStop(ctx, "b")
		must.Succeed(s.t, err)
		stopped, err := p.Apply(ctx, ada)
		must.Succeed(s.t, err)
		if again := s.send(c, r); len(taken) != 11 || len(stopped.Done) != 589 || len(again.Done) != 0 {
			t.Errorf("%d were due after a second, %d were stopped, and %d replayed again", len(taken), len(stopped.Done), len(again.Done))
		}
		if rest := s.send(c, ReplayOptions{}); len(rest.Done) != 589 {
			t.Errorf("the cause has %d messages after the stop", len(rest.Done))
		}
	})
}

func TestAFormRepeatsACallOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := newShop(t), t.Context()
		seen, err := s.Show(ctx, yekbar.StateDead, "charge", "unknown", Related{})
		must.Succeed(s.t, err)
		c := one("charge", "unknown")
		c.Version = seen.Version
		p, err := s.PlanAgain(ctx, c, AgainOptions{})
		must.Succeed(s.t, err)
		_, err = p.Apply(ctx, ada)
		must.Succeed(s.t, err)
		s.hold("charge", "unknown", yekbar.StateDead, yekbar.ReasonUnknown)
		if r, err := p.Apply(ctx, ada); err != nil || len(r.Done) != 0 {
			t.Errorf("the old plan changed %v, %v", r.Done, err)
		}
		if _, err := s.PlanAgain(ctx, c, AgainOptions{}); !errors.Is(err, ErrNotFound) {
			t.Errorf("the form's second plan returned %v", err)
		}
	})
}

func TestALookHidesNothingFromRestore(t *testing.T) {
	s := newShop(t)
	must.Succeed(s.t, s.RecordLook(t.Context(), "c", "discarded", ada))
	p, err := s.PlanRestore(t.Context(), Choice{Consumer: "c", All: true, HeldAs: yekbar.ReasonAttempts, Limit: 1}, "")
	must.Succeed(s.t, err)
	if r, err := p.Apply(t.Context(), ada); err != nil || len(r.Done) != 1 {
		t.Errorf("the restore returned %+v, %v", r, err)
	}
}
