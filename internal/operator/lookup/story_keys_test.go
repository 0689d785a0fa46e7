package lookup_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/operator/lookup"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func doNothing(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }

// deliver has the consumer "billing" apply a message.
func (s *storyShop) deliver(m *yekbar.Message, h yekbar.Handler[*memstore.Tx], config yekbar.Config) {
	s.Helper()
	s.store.Later(time.Second)
	_, err := must.Get(yekbar.NewConsumer("billing", s.store, h, config)).Process(s.Context(), m)
	must.Succeed(s, err)
}

// buryKeyed stores a dead letter of the consumer "billing".
func (s *storyShop) buryKeyed(under, reason string, m yekbar.Message) *yekbar.HeldMessage {
	s.store.Later(time.Second)
	h := &yekbar.HeldMessage{Consumer: "billing", MessageID: under, State: yekbar.StateDead, Reason: reason, Message: m}
	must.Get(s.store.Hold(s.Context(), h, storage.AnyVersion))
	return h
}

func TestAKeyFindsItsMessagesWithWhatTheyCaused(t *testing.T) {
	s := newStoryShop(t, true)
	call := func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }
	charge := must.Get(effect.New("charge", s.store, call, nil, effect.Config{}))
	bill := func(ctx context.Context, tx *memstore.Tx, _ *yekbar.Message) error {
		if err := s.box.Add(ctx, tx, &yekbar.Message{Topic: "invoices", Source: "/b", ID: "invoice", OrderingKey: "ann"}); err != nil {
			return err
		}
		s.store.Later(time.Second)
		return charge.Plan(ctx, tx, &yekbar.Message{ID: "card", OrderingKey: "ann"})
	}

	fromPayload := yekbar.Config{OrderingKey: yekbar.FromJSON("session")}
	s.deliver(&yekbar.Message{ID: "start", Payload: []byte(`{"session": "s-1"}`)}, doNothing, fromPayload)
	s.deliver(&yekbar.Message{ID: "other", OrderingKey: "s-2"}, doNothing, yekbar.Config{})
	s.deliver(&yekbar.Message{ID: "stop", Subject: "s-1"}, bill, yekbar.Config{})
	s.buryKeyed("late", yekbar.ReasonAttempts, yekbar.Message{OrderingKey: "s-1"})

	s.want(s.story("s-1"),
		"billing [start] applied+",
		"billing [stop] applied+",
		".invoices [/b invoice] waiting",
		".charge [card] parked",
		"billing [late] dead+ died")
	s.want(s.story("ann"),
		"billing [stop] applied",
		".invoices [/b invoice] waiting+",
		".charge [card] parked+")
	s.want(s.storyOf(s.store, "s-1", lookup.StoryOptions{NoSubjects: true}),
		"billing [start] applied+",
		"billing [late] dead+ died")
}

func TestATextThatIsAnIDAndAKeyFindsBoth(t *testing.T) {
	s := newStoryShop(t, true)
	s.deliver(&yekbar.Message{ID: "7"}, doNothing, yekbar.Config{})
	s.deliver(&yekbar.Message{ID: "8", OrderingKey: "7"}, doNothing, yekbar.Config{})
	s.want(s.story("7"), "billing [7] applied*", "billing [8] applied+")
}

func TestALargeKeyShowsItsNewestMessagesAndSaysSo(t *testing.T) {
	s := newStoryShop(t, true)
	for n := 1; n <= 200; n++ {
		s.deliver(&yekbar.Message{ID: fmt.Sprint(n), OrderingKey: "busy"}, doNothing, yekbar.Config{})
		if n != 50 && n != 51 && n != 200 {
			continue
		}

		story := s.story("busy")
		if len(story.Steps) != 50 || story.Steps[49].ID != fmt.Sprint(n) || story.MoreKeyed != (n > 50) {
			t.Errorf("of %d messages, the story has %d, and MoreKeyed is %v", n, len(story.Steps), story.MoreKeyed)
		}
	}
}

func TestADeadLetterIsFoundByItsKeyAfterItsLinkIsGone(t *testing.T) {
	s := newStoryShop(t, true)
	s.buryKeyed("old", yekbar.ReasonAttempts, yekbar.Message{OrderingKey: "s-1"})
	s.store.Later(trail.KeepLinks + time.Hour)
	must.Get(s.store.Trail().PruneLinks(t.Context(), 10))
	s.deliver(&yekbar.Message{ID: "new", OrderingKey: "s-1"}, doNothing, yekbar.Config{})

	s.want(s.story("s-1"), "billing [new] applied+")

	program := must.Get(operate.New(s.store))
	program.Thorough = true
	s.want(must.Get(program.Story(t.Context(), "s-1", lookup.StoryOptions{})), "billing [old] dead+ died", "billing [new] applied+")
}

func TestAMessageWithTwoClaimsIsShownOnce(t *testing.T) {
	s := newStoryShop(t, true)
	consumer := must.Get(yekbar.NewConsumer("billing", s.store, doNothing, yekbar.Config{}))
	for place, id := range []string{"found", ""} {
		h := s.buryKeyed(messageids.Held([]byte{byte(place)}), yekbar.ReasonIdentity, yekbar.Message{ID: id, OrderingKey: "key of " + id})
		s.store.Later(time.Second)
		must.Succeed(t, s.store.Replay(t.Context(), "billing", h.MessageID, storage.AnyVersion, nil, onCall))
		must.Get(consumer.ProcessHeld(t.Context(), h))

		if story := s.story(h.Message.OrderingKey); story.Keyed != 1 || story.Steps[0].State != lookup.StepApplied {
			t.Errorf("the message with the ID %q is shown %d times", id, story.Keyed)
		}
	}
}

func TestAnErasedKeyFindsNothing(t *testing.T) {
	s := newStoryShop(t, true)
	for n := range 600 {
		s.deliver(&yekbar.Message{ID: fmt.Sprint(n), OrderingKey: "ann"}, doNothing, yekbar.Config{})
	}
	s.deliver(&yekbar.Message{ID: "about", Subject: "ann"}, doNothing, yekbar.Config{})
	s.deliver(&yekbar.Message{ID: "b-1", OrderingKey: "bob"}, doNothing, yekbar.Config{})
	s.deliver(&yekbar.Message{ID: "b-2", OrderingKey: "bob"}, doNothing, yekbar.Config{})

	for _, q := range []erasure.Query{{Key: "ann"}, {ID: "b-1"}} {
		plan := must.Get(must.Get(operate.New(s.store)).PlanErase(t.Context(), operate.EraseOptions{Query: q}))
		if erased := must.Get(plan.Apply(t.Context(), onCall)); erased.KeyLinks != (q.Key != "") {
			t.Errorf("erasing %+v reports KeyLinks %v", q, erased.KeyLinks)
		}
	}
	s.want(s.story("ann"))
	s.want(s.story("bob"), "billing [b-2] applied+")
}
