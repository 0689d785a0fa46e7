package lookup_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/lookup"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A storyShop writes claims and links by hand.
type storyShop struct {
	*testing.T
	store *memtest.Store
	box   *outbox.Outbox[*memstore.Tx]
}

var onCall = yekbar.Actor{Name: "ada", Reason: "repaired"}

func newStoryShop(t *testing.T, links bool) *storyShop {
	s := &storyShop{T: t, store: memtest.NewWith(memstore.Config{Links: links})}
	var err error
	s.box, err = outbox.New(s.store, outbox.Config{})
	must.Succeed(s, err)
	return s
}

// apply claims a key, and adds messages that are given as "topic source id".
func (s *storyShop) apply(consumer, key string, adds ...string) {
	s.Helper()
	s.store.Later(time.Second)
	_, err := s.store.Attempt(s.Context(), []yekbar.Claim{{Consumer: consumer, MessageID: key}}, func(ctx context.Context, tx *memstore.Tx, _ []int) (err error) {
		ctx = yekbar.WithCause(ctx, yekbar.Cause{Consumer: consumer, Message: &yekbar.Message{}, MessageID: key})
		for _, m := range adds {
			parts := strings.SplitN(m, " ", 3)
			err = errors.Join(err, s.box.Add(ctx, tx, &yekbar.Message{Topic: parts[0], Source: parts[1], ID: parts[2]}))
		}
		return err
	})
	must.Succeed(s, err)
}

func (s *storyShop) applyMany(consumer, format string, n int) {
	for i := range n {
		s.apply(consumer, fmt.Sprintf(format, i))
	}
}

func (s *storyShop) bury(consumer, key, reason, source, id string) {
	s.Helper()
	s.store.Later(time.Second)
	_, err := s.store.Hold(s.Context(), &yekbar.HeldMessage{
		Consumer: consumer, MessageID: key, State: yekbar.StateDead, Reason: reason, Attempts: 3, Errors: []string{"timeout", "no stock", "no stock"},
		Message: yekbar.Message{Source: source, ID: id},
	}, storage.AnyVersion)
	must.Succeed(s, err)
}

func (s *storyShop) storyOf(store any, id string, options lookup.StoryOptions) *lookup.Story {
	s.Helper()
	o, err := operate.New(store)
	must.Succeed(s, err)
	story, err := o.Story(s.Context(), id, options)
	must.Succeed(s, err)
	return story
}

func (s *storyShop) story(id string) *lookup.Story {
	s.Helper()
	return s.storyOf(s.store, id, lookup.StoryOptions{})
}

// want compares the steps with lines of their depth, name, key, state and events.
func (s *storyShop) want(story *lookup.Story, want ...string) {
	s.Helper()
	var got []string
	for _, step := range story.Steps {
		line := fmt.Sprintf("%s%s [%.20s] %s", strings.Repeat(".", step.Depth), step.Name, step.MessageID, step.State)
		if step.Asked {
			line += "*"
		}
		if step.Keyed {
			line += "+"
		}
		for _, e := range step.Events {
			line += " " + e.Kind
		}
		got = append(got, line)
	}
	if !slices.Equal(got, want) {
		s.Errorf("the story of %.20q is\n%s\nwant\n%s", story.ID, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestAStoryWithoutLinksHasEachClaimOfTheID(t *testing.T) {
	s := newStoryShop(t, false)
	s.apply("checkout", "other", "orders /shop 7")
	s.apply("bare", "7")
	s.apply("scoped", "orders|/shop 7")
	s.apply("scoped", "orders|/shop 77")
	s.apply("scoped", "orders|/store 7")
	s.bury("dead", "/shop 7", yekbar.ReasonAttempts, "/shop", "7")
	s.bury("bare", messageids.Held([]byte("p")), yekbar.ReasonConflict, "/shop", "7")
	must.Succeed(s, s.store.Register(t.Context(), storage.Registration{Consumer: "failing"}))
	_, err := s.store.AddFailure(t.Context(), "failing", "tenant|/shop 7", "timeout")
	must.Succeed(s, err)
	shop := []string{
		"orders [/shop 7] waiting*",
		".bare [7] applied*",
		".bare [sha256:raw:148de9c5a] dead* failed died",
		".scoped [orders|/shop 7] applied*",
		".dead [/shop 7] dead* failed died",
		".failing [tenant|/shop 7] failing* failed",
	}
	s.want(s.story("7"), append(shop, "scoped [orders|/store 7] applied*")...)
	s.want(s.story("/shop 7"), shop...)
	s.want(s.story("%37"), append(shop, "scoped [orders|/store 7] applied*")...)
	s.want(s.story(messageids.Held([]byte("p"))), shop...)
	for _, id := range []string{"8", "", " ", "\xff", "a\x00"} {
		if story := s.story(id); len(story.Steps) > 0 || story.Incomplete != nil || story.Linked {
			t.Errorf("the story of %q is %+v, want a complete one without steps", id, story)
		}
	}
}

func TestAStoryKeepsWhatPeopleErased(t *testing.T) {
	s, ctx := newStoryShop(t, true), t.Context()
	s.apply("checkout", "r-1", "orders /shop 7", "mails /shop 8")
	s.bury("old", "/shop 7", yekbar.ReasonAttempts, "/shop", "7")
	must.Succeed(s, s.store.Replay(ctx, "old", "/shop 7", storage.AnyVersion, nil, onCall))
	s.store.Later(time.Second)
	_, err := s.store.Attempt(ctx, []yekbar.Claim{{Consumer: "old", MessageID: "/shop 7", FromParked: true}}, func(ctx context.Context, tx *memstore.Tx, _ []int) error {
		return s.box.Add(yekbar.WithCause(ctx, yekbar.Cause{Consumer: "old", Message: &yekbar.Message{}, MessageID: "/shop 7"}), tx, &yekbar.Message{Topic: "stock", ID: "9"})
	})
	must.Succeed(s, err)
	must.Succeed(s, s.store.Register(ctx, storage.Registration{Consumer: "renamed", FormerNames: []string{"old"}}))
	s.bury("discards", "/shop 7", yekbar.ReasonPermanent, "/shop", "7")
	must.Succeed(s, s.store.Discard(ctx, "discards", "/shop 7", storage.AnyVersion, onCall))
	s.apply("forgets", "/shop 6")
	s.apply("forgets", "/shop 7")
	must.Succeed(s, s.store.Forget(ctx, "forgets", "/shop 7", onCall))
	must.Succeed(s, s.store.Forget(ctx, "checkout", "r-1", onCall))
	must.Succeed(s, s.store.OutboxQueue().Discard(ctx, 2, storage.AnyVersion, onCall))

	story := s.story("7")
	s.want(story,
		"checkout [r-1] gone",
		".orders [/shop 7] waiting*",
		"..renamed [/shop 7] applied* failed died replay applied",
		"...stock [9] waiting",
		"..discards [/shop 7] discarded* failed died discard",
		"..forgets [/shop 7] gone* forget",
		".mails [/shop 8] discarded outbox-discard",
	)
	died, replay := story.Steps[2].Events[1], story.Steps[2].Events[2]
	if died.Error != "no stock" || died.Attempts != 3 || died.Reason != yekbar.ReasonAttempts || !died.At.Before(story.Steps[2].At) || replay.By != "ada" || replay.Reason != "repaired" {
		t.Errorf("the events are %+v and %+v", died, replay)
	}
}

func TestAStorySaysWhereItMayHaveMissedAClaim(t *testing.T) {
	s := newStoryShop(t, true)
	s.applyMany("mixed", "m-%04d", 2000)
	s.apply("mixed", "m-1800x 7")
	s.apply("mixed", "m-1900x 8")
	s.apply("small", "m-1900x 8")
	story := s.story("7")
	s.want(story)
	if !slices.Equal(story.Incomplete, []string{"mixed"}) {
		t.Errorf("Incomplete is %q, want the consumer with many bare IDs", story.Incomplete)
	}
	story = s.storyOf(s.store, "7", lookup.StoryOptions{SearchAll: true})
	s.want(story, "mixed [m-1800x 7] applied*")
	if story.Incomplete != nil {
		t.Errorf("after SearchAll, Incomplete is %q", story.Incomplete)
	}
	s.want(s.story("8"), "mixed [m-1900x 8] applied*", "small [m-1900x 8] applied*") // the source is known from another consumer

	o, err := operate.New(s.store)
	must.Succeed(s, err)
	if _, err := o.Claims(t.Context(), "mixed", "7"); err == nil || !strings.Contains(err.Error(), "not all claims") {
		t.Errorf("a quick search returned %v, want to hear that it is incomplete", err)
	}
	o.Thorough = true
	if got, err := o.Claims(t.Context(), "mixed", "7"); err != nil || got.MessageID != "m-1800x 7" {
		t.Errorf("a thorough search returned %+v, %v", got, err)
	}
}

func TestAStoryFindsLongIdentities(t *testing.T) {
	s, long := newStoryShop(t, true), strings.Repeat("x", 600)
	key, err := (&yekbar.Message{Source: "shop", ID: long}).Identity()
	must.Succeed(s, err)
	s.apply("shop", "r-1", "orders shop "+long)
	s.apply("stock", key)
	for id, asked := range map[string]string{long: "*", key: "*", "shop " + long: "*", "r-1": ""} {
		story := s.story(id)
		story.Steps[0].Asked = false
		s.want(story, "shop [r-1] applied", ".orders ["+key[:20]+"] waiting"+asked, "..stock ["+key[:20]+"] applied"+asked)
	}
	if story := s.story("7"); !slices.Equal(story.Incomplete, []string{"stock"}) {
		t.Errorf("Incomplete is %q, want the consumer whose hash may hide the ID", story.Incomplete)
	}
}

func TestAStoryTellsMessagesWithOneIDApart(t *testing.T) {
	s := newStoryShop(t, true)
	s.apply("api", "ann|POST:/orders k", "orders api 7")
	s.apply("api", "bob|POST:/orders k", "orders api 8")
	s.apply("stock", "api 7", "taken stock 7")
	s.apply("ship", "stock 7")
	story := s.story("ann|POST:/orders k")
	s.want(story, "api [ann|POST:/orders k] applied*", ".orders [api 7] waiting", "..stock [api 7] applied", "...taken [stock 7] waiting", "....ship [stock 7] applied")
	if kind := story.Steps[0].Kind; kind != lookup.StepRequest {
		t.Errorf("the first step is a %s, want a request", kind)
	}
}

func TestAStoryEnds(t *testing.T) {
	t.Run("a cycle", func(t *testing.T) {
		s := newStoryShop(t, true)
		s.apply("a", "s 1", "t s 2")
		s.apply("b", "s 2", "t s 1")
		if story := s.story("1"); len(story.Steps) != 4 || story.Steps[3].Depth != 3 || story.Cut {
			s.want(story, "four steps in a row")
		}
	})
	t.Run("a long chain", func(t *testing.T) {
		s := newStoryShop(t, true)
		for i := range 500 {
			s.apply("a", fmt.Sprint("s ", i), fmt.Sprint("t s ", i+1))
		}
		story := s.story("250")
		asked := slices.IndexFunc(story.Steps, func(step *lookup.Step) bool { return step.Asked })
		if len(story.Steps) != 200 || !story.Cut || asked < 90 || asked > 110 || story.Steps[199].Depth != 199 {
			t.Errorf("%d steps, cut: %v, the asked one at %d; want as many causes as consequences", len(story.Steps), story.Cut, asked)
		}
	})
	t.Run("a wide fan", func(t *testing.T) {
		s := newStoryShop(t, true)
		var adds []string
		for i := range 3000 {
			adds = append(adds, fmt.Sprint("t s ", i))
		}
		s.apply("a", "root", adds...)
		s.apply("b", "s 2999", "t s last")
		story := s.story("2999")
		if len(story.Steps) != 200 || !story.Cut || !slices.ContainsFunc(story.Steps, func(step *lookup.Step) bool { return step.ID == "last" && step.Depth == 3 }) {
			t.Errorf("%d steps, cut: %v; want 200, with the consequence of the asked message", len(story.Steps), story.Cut)
		}
	})
}
