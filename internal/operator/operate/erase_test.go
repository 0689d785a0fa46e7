package operate

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
)

func TestEraseReportsAMessageThatWasRestoredMeanwhile(t *testing.T) {
	s, ctx := newShop(t), t.Context()
	plan, err := s.PlanErase(ctx, EraseOptions{Query: erasure.Query{ID: "discarded"}})
	must.Succeed(s.t, errors.Join(err, s.mem.Restore(ctx, "c", "discarded", ada)))
	if r, err := plan.Apply(ctx, ada); !errors.Is(err, ErrPartly) || len(r.Messages) > 0 {
		t.Errorf("Apply returned %+v, %v; want nothing erased, and ErrPartly", r, err)
	}
}

// Otherwise a worker could take the second message as soon as the first is gone.
func TestEraseBeginsWithTheLastMessageOfAKey(t *testing.T) {
	s, ctx := newShop(t), t.Context()
	for _, m := range [][2]string{{"c", "first"}, {"c", "second"}, {"charge", "of another consumer"}} {
		_, err := s.mem.Hold(ctx, &yekbar.HeldMessage{Consumer: m[0], MessageID: m[1], State: yekbar.StateParked, Ordered: true, Message: yekbar.Message{OrderingKey: "ann"}}, storage.AnyVersion)
		must.Succeed(s.t, err)
	}
	plan, err := s.PlanErase(ctx, EraseOptions{Query: erasure.Query{Key: "ann"}, Consumer: "c", Force: true})
	must.Succeed(s.t, err)
	if r, err := plan.Apply(ctx, ada); err != nil || len(r.Messages) != 2 || r.Messages[0].MessageID != "second" {
		t.Errorf("Apply returned %+v, %v; want the second message, and then the first", r, err)
	}
}

// The oldest message has a copy in the audit log, and must still be the last one to go.
func TestEraseTakesALargeKeyInParts(t *testing.T) {
	s, ctx := newShop(t), t.Context()
	s.pageSize = 1
	const n = 3*tracePages + 1
	for i := range n {
		_, err := s.mem.Hold(ctx, &yekbar.HeldMessage{Consumer: "c", MessageID: fmt.Sprint(i), State: yekbar.StateParked, Ordered: true, Message: yekbar.Message{OrderingKey: "ann"}}, storage.AnyVersion)
		must.Succeed(t, err)
	}
	must.Succeed(t, s.mem.Discard(ctx, "c", "0", storage.AnyVersion, ada))
	must.Succeed(t, s.mem.Restore(ctx, "c", "0", ada))

	options := EraseOptions{Query: erasure.Query{Key: "ann"}}
	if _, err := s.PlanErase(ctx, options); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), fmt.Sprint(n, " messages are")) {
		t.Errorf("without Force the plan returned %v; want a refusal that counts %d messages", err, n)
	}

	options.Force = true
	plan, err := s.PlanErase(ctx, options)
	must.Succeed(t, err)
	if r, err := plan.Apply(ctx, ada); err != nil || len(r.Messages) != tracePages || r.Unlisted != n-tracePages {
		t.Errorf("Apply returned %+v, %v; want %d messages, of which %d are listed", r, err, n, tracePages)
	}

	next := 0
	for e, err := range s.mem.Audit(ctx, yekbar.AuditFilter{}) {
		must.Succeed(t, err)
		if e.Action != audit.Erase {
			continue
		}
		if e.MessageID != fmt.Sprint(next) {
			t.Fatalf("the audit log has message %s where %d should be", e.MessageID, next)
		}
		next++
	}
}

func TestEraseRefusesAnIDOfSeveralCallers(t *testing.T) {
	s := newShop(t)
	s.hold("c", "ann|1", yekbar.StateDead, yekbar.ReasonAttempts)
	s.hold("c", "bob|1", yekbar.StateDead, yekbar.ReasonAttempts)
	for id, want := range map[string]error{"1": ErrRefused, "ann|1": nil, "eve|1": ErrNotFound, "\xff": ErrNotFound} {
		if _, err := s.PlanErase(t.Context(), EraseOptions{Query: erasure.Query{ID: id}, Force: true}); !errors.Is(err, want) {
			t.Errorf("the plan for %q returned %v, want %v", id, err, want)
		}
	}
}
