package operate

import (
	"context"
	"errors"
	"reflect"
	"regexp"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
)

var ada = yekbar.Actor{Name: "ada", Reason: "a test"}

// A shop has the consumer "c" and the effect "charge". The IDs of their messages name
// their states.
type shop struct {
	*Operator
	t   *testing.T
	mem *memtest.Store
}

func newShop(t *testing.T) *shop {
	t.Helper()
	ctx, mem := t.Context(), memtest.New()
	o, err := New(mem)
	s := &shop{o, t, mem}
	must.Succeed(s.t, err)
	must.Succeed(s.t, mem.Register(ctx, storage.Registration{Consumer: "c", Subscription: "s"}))
	must.Succeed(s.t, mem.Register(ctx, storage.Registration{Consumer: "charge", Subscription: effect.Subscription}))
	s.hold("c", "dead", yekbar.StateDead, yekbar.ReasonAttempts)
	s.hold("c", "parked", yekbar.StateParked, yekbar.ReasonDelayed)
	s.hold("charge", "unknown", yekbar.StateDead, yekbar.ReasonUnknown)
	s.hold("c", "discarded", yekbar.StateDead, yekbar.ReasonAttempts)
	must.Succeed(s.t, mem.Discard(ctx, "c", "discarded", storage.AnyVersion, ada))
	return s
}

func (s *shop) hold(consumer, id string, state yekbar.State, reason string) {
	s.t.Helper()
	_, err := s.mem.Hold(s.t.Context(), &yekbar.HeldMessage{Consumer: consumer, MessageID: id, State: state, Reason: reason, Message: yekbar.Message{ID: id}}, storage.AnyVersion)
	must.Succeed(s.t, err)
}

// changes returns the number of entries in the audit log.
func (s *shop) changes() int {
	s.t.Helper()
	log, err := s.Audit(s.t.Context(), ListFilter{Limit: 100})
	must.Succeed(s.t, err)
	return len(log.Entries)
}

func one(consumer, id string) Choice { return Choice{Consumer: consumer, IDs: []string{id}} }

// Neither a plan nor its preview changes anything, and the preview foretells the result.
// If somebody else is faster, the plan skips the message.
func TestPlansOfMessages(t *testing.T) {
	ctx := t.Context()
	for name, plan := range map[string]func(*shop) (*Plan[Changes], error){
		"replay":  func(s *shop) (*Plan[Changes], error) { return s.PlanReplay(ctx, one("c", "dead"), ReplayOptions{}) },
		"discard": func(s *shop) (*Plan[Changes], error) { return s.PlanDiscard(ctx, Choice{Consumer: "c", All: true}) },
		"restore": func(s *shop) (*Plan[Changes], error) { return s.PlanRestore(ctx, one("c", "discarded"), "") },
		"done":    func(s *shop) (*Plan[Changes], error) { return s.PlanDone(ctx, one("charge", "unknown"), nil) },
		"again": func(s *shop) (*Plan[Changes], error) {
			return s.PlanAgain(ctx, one("charge", "unknown"), AgainOptions{})
		},
		"drop": func(s *shop) (*Plan[Changes], error) { return s.PlanDrop(ctx, one("charge", "unknown")) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			before := s.changes()
			p, err := plan(s)
			must.Succeed(s.t, err)
			preview, err := p.Preview(ctx, ada)
			if err != nil || len(preview.Done) != 1 || !preview.DryRun || s.changes() != before {
				t.Fatalf("the preview is %+v, %v; it made %d changes", preview, err, s.changes()-before)
			}
			r, err := p.Apply(ctx, ada)
			if err != nil || r.Err() != nil || len(r.Done) != 1 || r.Done[0].ID != preview.Done[0].ID || r.DryRun || r.By != "ada" {
				t.Fatalf("the result is %+v, %v", r, err)
			}
			r, err = p.Apply(ctx, ada)
			if err != nil || !errors.Is(r.Err(), ErrNotFound) || len(r.Skipped) != 1 || s.changes() != before+1 {
				t.Errorf("the second result is %+v, %v; there are %d changes", r, err, s.changes()-before)
			}
		})
	}
}

// Between a plan and its Apply, a message comes back whose only copy would be deleted.
func TestForgetLooksAgain(t *testing.T) {
	s, ctx := newShop(t), t.Context()
	p, err := s.PlanForget(ctx, "c", "discarded")
	must.Succeed(s.t, err)
	must.Succeed(s.t, s.mem.Restore(ctx, "c", "discarded", ada))
	if _, err := p.Apply(ctx, ada); !errors.Is(err, ErrRefused) {
		t.Errorf("Apply returned %v, want ErrRefused", err)
	}
}

// Between a plan and its Apply, the answer to the call arrives.
func TestAgainLooksAgain(t *testing.T) {
	s, ctx := newShop(t), t.Context()
	s.hold("charge", "late", yekbar.StateParked, yekbar.ReasonPlanned)
	_, _, err := s.mem.BeginCall(ctx, "charge", "late", storage.AnyVersion, time.Hour)
	must.Succeed(s.t, err)
	s.hold("charge", "late", yekbar.StateDead, yekbar.ReasonUnknown)
	p, err := s.PlanAgain(ctx, one("charge", "late"), AgainOptions{})
	must.Succeed(s.t, err)
	must.Succeed(s.t, s.mem.SetAnswer(ctx, "charge", "late", []byte("ok")))
	if r, err := p.Apply(ctx, ada); err != nil || len(r.Skipped) != 1 {
		t.Errorf("Apply returned %+v, %v; want the effect skipped", r, err)
	}
}

func TestErrorsCarryTheirNextStep(t *testing.T) {
	s, ctx := newShop(t), t.Context()
	s.hold("c", "old", yekbar.StateDead, yekbar.ReasonBeyond)
	_, discarded := s.Show(ctx, yekbar.StateDead, "c", "discarded", Related{})
	_, doubtful := s.PlanReplay(ctx, one("c", "old"), ReplayOptions{})
	for err, want := range map[error]any{
		discarded: Command{Name: "dead restore", Args: []string{"c", "discarded"}, Flags: []string{"--reason", "TEXT"}},
		doubtful:  Option("even-if-applied"),
	} {
		if e := (*Error)(nil); !errors.As(err, &e) || !reflect.DeepEqual(e.Parts[len(e.Parts)-1], want) {
			t.Errorf("%#v does not end with %#v", err, want)
		}
	}
}

func TestANewKeyIsAUUID(t *testing.T) {
	form := regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`)
	seen := map[string]bool{}
	for range 100 {
		key := newUUID()
		if seen[key] || !form.MatchString(key) {
			t.Fatalf("the key is %q", key)
		}
		seen[key] = true
	}
}

// Between a plan and its Apply, the message is applied. The plan has not warned of that.
func TestForgetKeepsAChangedClaim(t *testing.T) {
	s, ctx := newShop(t), t.Context()
	p, err := s.PlanForget(ctx, "c", "discarded")
	must.Succeed(s.t, err)
	must.Succeed(s.t, s.mem.Forget(ctx, "c", "discarded", ada))
	c, err := yekbar.NewConsumer("c", s.mem, func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }, yekbar.Config{})
	must.Succeed(s.t, err)
	_, err = c.Process(ctx, &yekbar.Message{ID: "discarded"})
	must.Succeed(s.t, err)
	if _, err := p.Apply(ctx, ada); !errors.Is(err, ErrNotFound) {
		t.Errorf("Apply returned %v, want ErrNotFound", err)
	}
	_, err = s.mem.Claim(ctx, "c", "discarded")
	must.Succeed(s.t, err)
}

// Between a plan and its Apply, somebody else discards a message on purpose.
func TestUndoLeavesEarlierDiscardsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := newShop(t), t.Context()
		<-time.After(time.Minute)
		p, err := s.PlanDiscard(ctx, Choice{Consumer: "c", All: true})
		must.Succeed(s.t, err)
		s.hold("c", "other", yekbar.StateDead, yekbar.ReasonAttempts)
		must.Succeed(s.t, s.mem.Discard(ctx, "c", "other", storage.AnyVersion, ada))
		<-time.After(time.Minute)
		r, err := p.Apply(ctx, ada)
		must.Succeed(s.t, err)
		since := r.Undo.Flags[slices.Index(r.Undo.Flags, "--since")+1]
		undo, err := s.PlanRestore(ctx, Choice{Consumer: "c", All: true}, since)
		must.Succeed(s.t, err)
		if r, err := undo.Apply(ctx, ada); err != nil || len(r.Done) != 1 || r.Done[0].ID != "dead" {
			t.Errorf("the undo restored %+v, %v; want only the message of the plan", r.Done, err)
		}
	})
}

func TestRestoredRequiresAnEffect(t *testing.T) {
	o, err := New(memtest.New())
	if err == nil {
		_, err = o.PlanRestored(t.Context(), "")
	}
	if !errors.Is(err, ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}
}

func TestListsRequireALimit(t *testing.T) {
	s, ctx := newShop(t), t.Context()
	_, held := s.List(ctx, yekbar.StateDead, ListFilter{})
	_, audit := s.Audit(ctx, ListFilter{})
	_, effects := s.Effects(ctx, EffectFilter{State: EffectUnknown})
	_, outgoing := s.OutboxList(ctx, OutboxFilter{})
	for i, err := range []error{held, audit, effects, outgoing} {
		if !errors.Is(err, ErrRefused) {
			t.Errorf("list %d returned %v, want ErrRefused", i, err)
		}
	}
}
