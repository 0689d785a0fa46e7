package operate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/memstore"
)

var ada = yekbar.Actor{Name: "ada", Reason: "a test"}

// A bench has an Operator over a memstore, and what it printed.
type bench struct {
	*Operator
	t     *testing.T
	store *memstore.Store
	out   bytes.Buffer
	notes bytes.Buffer
}

func newBench(t *testing.T) *bench {
	t.Helper()
	b := &bench{t: t, store: memstore.New()}
	b.Operator = &Operator{
		Store: b.store, Out: &b.out, Notes: &b.notes, Raw: &b.out,
		Now: func(context.Context) (time.Time, error) { return time.Now(), nil },
	}
	if err := b.store.Register(t.Context(), yekbar.Registration{Consumer: "c", Subscription: "s"}); err != nil {
		t.Fatal(err)
	}
	return b
}

// later returns a clock like the store's after store.Later(d).
func (b *bench) later(d time.Duration) func(context.Context) (time.Time, error) {
	return func(context.Context) (time.Time, error) { return time.Now().Add(d), nil }
}

// recorded returns the audit log, oldest entry first.
func (b *bench) recorded() (all []*yekbar.AuditEntry) {
	b.t.Helper()
	for e, err := range b.store.Audit(b.t.Context(), yekbar.AuditFilter{}) {
		if err != nil {
			b.t.Fatal(err)
		}
		all = append(all, e)
	}
	slices.Reverse(all)
	return all
}

func (b *bench) hold(id, key string, state yekbar.State, ordered bool) {
	b.t.Helper()
	h := &yekbar.HeldMessage{
		Consumer: "c", MessageID: id, State: state, Reason: yekbar.ReasonAttempts, Ordered: ordered,
		Message: yekbar.Message{ID: id, OrderingKey: key, Payload: []byte("payload of " + id)},
	}
	if _, err := b.store.Hold(b.t.Context(), h); err != nil {
		b.t.Fatal(err)
	}
}

func (b *bench) apply(id string) {
	b.t.Helper()
	_, err := b.store.Attempt(b.t.Context(), []yekbar.Claim{{Consumer: "c", MessageID: id}}, func(context.Context, *memstore.Tx, []int) error { return nil })
	if err != nil {
		b.t.Fatal(err)
	}
}

// said returns everything that was printed since the last call.
func (b *bench) said() string {
	s := b.out.String() + b.notes.String()
	b.out.Reset()
	b.notes.Reset()
	b.t.Log(s)
	return s
}

func (b *bench) want(err error, texts ...string) {
	b.t.Helper()
	said := b.said()
	if err != nil {
		b.t.Errorf("%v", err)
	}
	for _, text := range texts {
		if !strings.Contains(said, text) {
			b.t.Errorf("no %q", text)
		}
	}
}

func TestReplayWarnsOfOrder(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	replay := func(id string) error {
		return b.Replay(ctx, Choice{Consumer: "c", IDs: []string{id}}, ReplayOptions{}, ada)
	}
	b.hold("1", "k", yekbar.StateDead, false)
	b.hold("other", "l", yekbar.StateDead, false)
	b.want(replay("1"), "may have been applied")

	b.hold("2", "k", yekbar.StateDead, false)
	b.hold("3", "k", yekbar.StateParked, false)
	b.store.Later(time.Second)
	b.apply("4")
	b.want(replay("2"), "its ordering key has 1 earlier message that is parked or dead", "its ordering key has 1 later message that is parked or dead", "may have been applied")

	b.hold("5", "k", yekbar.StateDead, true)
	b.want(replay("5"), "later messages of its ordering key wait for it")
	b.hold("6", "", yekbar.StateDead, false)
	if b.want(replay("6"), "replayed"); b.said() != "" {
		t.Error("there is a warning for a message without an ordering key")
	}
}

// The oldest message is replayed first, also if the messages are read in
// several pages.
func TestReplayAllIsInOrder(t *testing.T) {
	b := newBench(t)
	var want []string
	for i := range choosePage + 50 {
		want = append(want, fmt.Sprint("m-", i))
		b.hold(want[i], "", yekbar.StateDead, false)
	}
	b.want(b.Replay(t.Context(), Choice{Consumer: "c", All: true}, ReplayOptions{}, ada), "replay: 250 messages")
	var got []string
	for _, e := range b.recorded() {
		got = append(got, e.MessageID)
	}
	if !slices.Equal(got, want) {
		t.Errorf("replayed in the order %v", got)
	}
}

func TestPagesOfAList(t *testing.T) {
	b := newBench(t)
	for i := range 7 {
		b.hold(fmt.Sprint("m-", i), "", yekbar.StateDead, false)
	}
	b.JSON = true
	var got []string
	for after, pages := int64(0), 0; pages < 5; pages++ {
		if err := b.List(t.Context(), yekbar.StateDead, ListFilter{After: after, Limit: 3}); err != nil {
			t.Fatal(err)
		}
		var list heldListJSON
		if err := json.Unmarshal([]byte(b.said()), &list); err != nil {
			t.Fatal(err)
		}
		for _, m := range list.Messages {
			got = append(got, m.MessageID)
		}
		if after = list.Next; after == 0 {
			break
		}
	}
	if strings.Join(got, " ") != "m-6 m-5 m-4 m-3 m-2 m-1 m-0" {
		t.Errorf("%v", got)
	}
}

// If a message was changed by somebody else meanwhile, the others are still
// changed.
func TestChangesGoOnAfterAMissingMessage(t *testing.T) {
	b := newBench(t)
	b.hold("1", "", yekbar.StateDead, false)
	b.hold("3", "", yekbar.StateDead, false)
	b.hold("4", "", yekbar.StateParked, false)
	err := b.Discard(t.Context(), Choice{Consumer: "c", IDs: []string{"1", "2", "4", "3"}}, ada)
	var part *PartError
	if said := b.said(); !errors.As(err, &part) || !strings.Contains(said, "3: discarded") || !strings.Contains(said, "not dead but parked") {
		t.Errorf("%v", err)
	}
	var missing *NotFoundError
	if err := b.Discard(t.Context(), Choice{Consumer: "c", IDs: []string{"1", "2"}}, ada); !errors.As(err, &missing) {
		t.Errorf("%v", err)
	}
}

func TestChangesRequireANameAndAReason(t *testing.T) {
	b := newEffects(t)
	ctx, one, effect := t.Context(), Choice{Consumer: "c", IDs: []string{"1"}}, Choice{Consumer: "charge", IDs: []string{"unknown"}}
	for name, do := range map[string]func(yekbar.Actor) error{
		"replay":  func(by yekbar.Actor) error { return b.Replay(ctx, one, ReplayOptions{}, by) },
		"discard": func(by yekbar.Actor) error { return b.Discard(ctx, one, by) },
		"due":     func(by yekbar.Actor) error { return b.MakeDue(ctx, one, by) },
		"pause":   func(by yekbar.Actor) error { return b.SetPaused(ctx, "c", true, by) },
		"forget":  func(by yekbar.Actor) error { return b.Forget(ctx, "c", "1", by) },
		"confirm": func(by yekbar.Actor) error { return b.Confirm(ctx, "c", "t", by) },
		"prune":   func(by yekbar.Actor) error { return b.Prune(ctx, "c", PruneOptions{Batch: 1}, by) },
		"rewind":  func(by yekbar.Actor) error { return b.Rewind(ctx, "c", RewindOptions{}, by) },

		"effects done":     func(by yekbar.Actor) error { return b.EffectsDone(ctx, effect, nil, by) },
		"effects again":    func(by yekbar.Actor) error { return b.EffectsAgain(ctx, effect, AgainOptions{}, by) },
		"effects drop":     func(by yekbar.Actor) error { return b.EffectsDrop(ctx, effect, by) },
		"effects restored": func(by yekbar.Actor) error { return b.EffectsRestored(ctx, "charge", false, by) },
	} {
		for _, by := range []yekbar.Actor{{}, {Name: "ada"}, {Reason: "why"}, {Name: " ", Reason: "why"}} {
			if err := do(by); err == nil {
				t.Errorf("%s by %+v was done", name, by)
			}
		}
	}
	for e, err := range b.store.Audit(ctx, yekbar.AuditFilter{}) {
		t.Errorf("%+v, %v", e, err)
	}
}

func TestPrune(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	for i := range 5 {
		b.apply(fmt.Sprint("m-", i))
	}
	b.want(b.Prune(ctx, "c", PruneOptions{Retention: time.Hour, Batch: 2}, ada), "0 claims deleted", "no watermark")
	b.store.Later(61 * time.Minute)
	b.want(b.Prune(ctx, "c", PruneOptions{Retention: time.Hour, Batch: 2}, ada), "0 claims deleted", "younger than a minute")
	b.store.Later(2 * time.Minute)
	b.want(b.Prune(ctx, "c", PruneOptions{Batch: 2}, ada), "5 claims deleted")
	if b.store.Claims() != 0 || len(b.recorded()) != 3 || b.recorded()[0].Action != "prune" {
		t.Errorf("%d claims left, %v recorded", b.store.Claims(), b.recorded())
	}
}

func TestNearest(t *testing.T) {
	names := []string{"inventory", "mailer", "billing"}
	for name, want := range map[string]string{"inventroy": "inventory", "Inventory": "inventory", "mail": "mailer", "biling": "billing", "zzz": ""} {
		if got := nearest(name, names); got != want {
			t.Errorf("%q: %q, want %q", name, got, want)
		}
	}
}
