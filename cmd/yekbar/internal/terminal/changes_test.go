package terminal

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// addDead adds a dead message with a reason, a payload and an error.
func (b *bench) addDead(id, reason string, change ...func(*yekbar.HeldMessage)) {
	b.t.Helper()
	h := &yekbar.HeldMessage{
		Consumer: "c", MessageID: id, State: yekbar.StateDead, Reason: reason, Attempts: 1, Errors: []string{"error of " + id},
		Message: yekbar.Message{ID: id, Payload: []byte(`{"id":"` + id + `"}`)},
	}
	for _, c := range change {
		c(h)
	}
	if held, err := b.store.Hold(b.t.Context(), h, storage.AnyVersion); err != nil || !held {
		b.t.Fatal(held, err)
	}
}

func (b *bench) wantState(id string, want yekbar.State) {
	b.t.Helper()
	if c, err := b.store.Claim(b.t.Context(), "c", id); err != nil || c.State != want {
		b.t.Errorf("message %q is %s, %v; want %s", id, c.State, err, want)
	}
}

// refused checks that err is an ErrRefused with these texts.
func (b *bench) refused(err error, texts ...string) {
	b.t.Helper()
	b.said()
	if !errors.Is(err, operate.ErrRefused) {
		b.t.Errorf("%v; want ErrRefused", err)
		return
	}
	for _, text := range texts {
		if !strings.Contains(err.Error(), text) {
			b.t.Errorf("%q has no %q", err, text)
		}
	}
}

// A replay of all messages must not apply a message whose ID was used with
// another payload.
func TestReplayAllLeavesOutDoubtfulMessages(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	b.apply("7")
	b.addDead("sha256:raw:7", yekbar.ReasonConflict, func(h *yekbar.HeldMessage) { h.Message.ID = "7" })
	b.addDead("left", yekbar.ReasonBoundary)
	b.addDead("old", yekbar.ReasonBeyond)
	b.addDead("failed", yekbar.ReasonAttempts)
	replay := func(c operate.Choice, r operate.ReplayOptions) error {
		c.Consumer = "c"
		return b.run(b.PlanReplay(ctx, c, r))
	}
	for _, reason := range []string{yekbar.ReasonBoundary, yekbar.ReasonBeyond} {
		b.want(replay(operate.Choice{All: true, HeldAs: reason}, operate.ReplayOptions{}), "replay: 0 messages", "left out: 1 message held as "+reason)
	}
	b.want(replay(operate.Choice{All: true}, operate.ReplayOptions{}), "replay: 1 message\n", "held as conflict", "add --held-as conflict", "held as boundary", "held as beyond-window")
	b.refused(replay(operate.Choice{All: true}, operate.ReplayOptions{EvenIfApplied: true}), "name their IDs")
	b.refused(replay(operate.Choice{IDs: []string{"sha256:raw:7"}}, operate.ReplayOptions{}), "same ID", "7 was applied at 2", "claims show c 7", "--even-if-applied")
	b.refused(replay(operate.Choice{IDs: []string{"old"}}, operate.ReplayOptions{}), "may have taken effect", "--even-if-applied")
	for _, id := range []string{"sha256:raw:7", "left", "old"} {
		b.wantState(id, yekbar.StateDead)
	}
	b.want(b.show(yekbar.StateDead, "c", "sha256:raw:7"), "applied at 2", "claims show c 7", "dead discard")
	b.want(replay(operate.Choice{IDs: []string{"sha256:raw:7"}}, operate.ReplayOptions{EvenIfApplied: true}), "warning: sha256:raw:7: a message with the same ID")
	b.wantState("sha256:raw:7", yekbar.StateParked)
}

// Without a payload, the handler would get an empty message.
func TestUndecodableMessagesNeedAPayload(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	b.addDead("1", yekbar.ReasonUndecodable, func(h *yekbar.HeldMessage) { h.Raw, h.Message = []byte("{"), yekbar.Message{} })
	one := operate.Choice{Consumer: "c", IDs: []string{"1"}}
	b.want(b.show(yekbar.StateDead, "c", "1"), "have the producer send it again")
	b.want(b.run(b.PlanReplay(ctx, operate.Choice{Consumer: "c", All: true}, operate.ReplayOptions{})), "replay: 0 messages", "left out: 1 message held as undecodable, which can't be applied")
	b.refused(b.run(b.PlanReplay(ctx, one, operate.ReplayOptions{})), "--payload FILE")
	b.wantState("1", yekbar.StateDead)
	b.want(b.run(b.PlanReplay(ctx, one, operate.ReplayOptions{Correction: &operate.Correction{File: []byte("{}")}})), "1: replayed")
	b.want(b.show(yekbar.StateParked, "c", "1"), "{}\n")
}

func TestOrderWarningNeedsAKey(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	all := operate.Choice{Consumer: "c", All: true}
	b.hold("1", "", yekbar.StateDead, false)
	if err := b.run(b.PlanReplay(ctx, all, operate.ReplayOptions{})); err != nil || strings.Contains(b.said(), "ordering key") {
		t.Errorf("it warns of the ordering keys of messages that have none: %v", err)
	}
	b.hold("2", "k", yekbar.StateDead, false)
	b.want(b.run(b.PlanReplay(ctx, all, operate.ReplayOptions{})), "some of them have an ordering key")
}

// A person who retries the failed timers must not fire all the others.
func TestDueNowLeavesOutWaitingTimers(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	b.hold("failed", "", yekbar.StateParked, false)
	b.addDead("waiting", yekbar.ReasonTimer, func(h *yekbar.HeldMessage) { h.State = yekbar.StateParked })

	all := operate.Choice{Consumer: "c", All: true}
	b.want(b.run(b.PlanDue(ctx, all)), "due: 1 message", "left out: 1 message held as timer", "yekbar parked list c --held-as timer")
	if err := b.run(b.PlanDue(ctx, all)); err != nil || strings.Contains(b.said(), "replay") {
		t.Errorf("it advises a replay for a timer: %v", err)
	}

	named := operate.Choice{Consumer: "c", IDs: []string{"waiting"}}
	b.want(b.run(b.PlanDue(ctx, named)), "waiting: due now")
}

func TestDryRunAndQuestion(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	b.addDead("1", yekbar.ReasonAttempts)
	b.addDead("2", yekbar.ReasonPermanent)
	b.hold("3", "", yekbar.StateParked, false)
	all := operate.Choice{Consumer: "c", All: true}
	b.DryRun = true
	b.want(b.run(b.PlanDiscard(ctx, all)), "1  attempts", "error of 1", "discard would change 2 messages; nothing was changed")
	b.want(b.run(b.PlanReplay(ctx, all, operate.ReplayOptions{})), "replay would change 2 messages")
	b.want(b.run(b.PlanDue(ctx, all)), "due would change 1 message")
	b.want(b.run(b.PlanDiscard(ctx, operate.Choice{Consumer: "c", IDs: []string{"1"}})), "discard would change 1 message")
	if len(b.recorded()) > 0 {
		t.Error("a dry run did something")
	}

	var asked string
	b.DryRun, b.Ask = false, func(question string) (bool, error) { asked = question; return false, nil }
	b.refused(b.run(b.PlanDiscard(ctx, all)), "nothing was changed")
	if asked != "discard 2 messages of c?" || len(b.recorded()) > 0 {
		t.Errorf("asked %q", asked)
	}
	b.Ask, all.Error = nil, "error of 2"
	b.want(b.run(b.PlanDiscard(ctx, all)), "discard 1 message of c\n", "discard: 1 message\n")
	b.wantState("2", yekbar.StateDead)
}

func TestRestore(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	for _, id := range []string{"1", "2", "3", "4"} {
		b.addDead(id, yekbar.ReasonAttempts)
	}
	b.want(b.run(b.PlanDiscard(ctx, operate.Choice{Consumer: "c", IDs: []string{"1"}})), "undo: yekbar dead restore c 1 --reason TEXT")
	b.want(b.run(b.PlanRestore(ctx, operate.Choice{Consumer: "c", IDs: []string{"1"}}, "")), "1: restored")
	b.want(b.run(b.PlanDiscard(ctx, operate.Choice{Consumer: "c", IDs: []string{"1"}})))
	b.store.Later(time.Hour)
	b.Now = b.later(time.Hour)
	err := b.run(b.PlanDiscard(ctx, operate.Choice{Consumer: "c", All: true}))
	said := b.said()
	_, since, ok := strings.Cut(said, "undo: yekbar dead restore c --all --since ")
	since, _, _ = strings.Cut(since, " ")
	if err != nil || !ok {
		t.Fatalf("%v, %q", err, said)
	}
	all := operate.Choice{Consumer: "c", All: true}
	b.DryRun = true
	b.want(b.run(b.PlanRestore(ctx, all, since)), "restore would change 3 messages")
	b.DryRun = false
	b.want(b.run(b.PlanRestore(ctx, all, since)), "restore: 3 messages")
	b.want(b.show(yekbar.StateDead, "c", "2"), `{"id":"2"}`, "error of 2")
	b.want(b.run(b.PlanRestore(ctx, all, "2h")), "restore: 1 message\n") // the first one
	b.want(b.run(b.PlanRestore(ctx, all, "")), "restore: 0 messages")
	b.refused(b.run(b.PlanRestore(ctx, all, "yesterday")), "--since yesterday")
	if err := b.run(b.PlanRestore(ctx, operate.Choice{Consumer: "c", IDs: []string{"none"}}, "")); !errors.Is(err, operate.ErrNotFound) {
		t.Errorf("%v", err)
	}
}

// breaking is a store whose connection breaks after the first Discard.
type breaking struct {
	*memtest.Store
	discarded bool
}

func (s *breaking) Discard(ctx context.Context, consumer, messageID string, version yekbar.Version, by yekbar.Actor) error {
	if s.discarded {
		return errors.New("the connection broke")
	}
	s.discarded = true
	return s.Store.Discard(ctx, consumer, messageID, version, by)
}

// If a discard fails in the middle, the messages that were discarded can be
// restored.
func TestUndoOfAnInterruptedDiscard(t *testing.T) {
	b := newBench(t)
	b.addDead("1", yekbar.ReasonAttempts)
	b.addDead("2", yekbar.ReasonAttempts)
	b.operate(&breaking{Store: b.store})
	err := b.run(b.PlanDiscard(t.Context(), operate.Choice{Consumer: "c", IDs: []string{"1", "2"}}))
	if err == nil || !strings.Contains(err.Error(), "1 message done, then: the connection broke") {
		t.Errorf("%v", err)
	}
	b.want(nil, "1: discarded", "undo: yekbar dead restore c 1 --reason TEXT")
}

func TestReplaySaysWhenMessagesAreHandled(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	replay := func(id string) error {
		b.addDead(id, yekbar.ReasonAttempts)
		return b.run(b.PlanReplay(ctx, operate.Choice{Consumer: "c", IDs: []string{id}}, operate.ReplayOptions{}))
	}
	b.want(replay("1"), "no worker of this consumer has run yet")
	if _, err := b.store.Watermark(ctx, "c", yekbar.KeepForever); err != nil {
		t.Fatal(err)
	}
	b.want(replay("2"), "within seconds")
	b.store.Later(2 * time.Hour)
	b.Now = b.later(2 * time.Hour)
	b.want(replay("3"), "no worker seems to run (the last sign of life is 2h old)")
	b.want(b.run(b.PlanPause(ctx, "c", true)))
	b.want(replay("4"), "paused")
}

func TestStatusOfWorkers(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	b.want(b.status("c"), "none has run yet")
	if _, err := b.store.Watermark(ctx, "c", yekbar.KeepForever); err != nil {
		t.Fatal(err)
	}
	b.want(b.status("c"), "last sign of life 0s ago")
	b.Now = b.later(time.Hour)
	b.want(b.status("c"), "none seems to run: the last sign of life is 60m old")
	b.want(b.status(""), "WORKER SEEN", "60m ago")
	b.JSON = true
	b.want(b.status(""), `"worker_seen_at":"2`)
}

// A colleague replays two messages while the question is open, and one of them dies again.
func TestDiscardAllSparesWhatChangedMeanwhile(t *testing.T) {
	b := newBench(t)
	for _, id := range []string{"replayed", "dead again", "unchanged"} {
		b.addDead(id, yekbar.ReasonAttempts)
	}
	b.Ask = func(string) (bool, error) {
		err := errors.Join(b.store.Replay(t.Context(), "c", "replayed", storage.AnyVersion, nil, ada), b.store.Replay(t.Context(), "c", "dead again", storage.AnyVersion, []byte("{}"), ada))
		b.addDead("dead again", yekbar.ReasonPermanent)
		return true, err
	}
	err := b.run(b.PlanDiscard(t.Context(), operate.Choice{Consumer: "c", All: true}))
	said := b.out.String() + b.notes.String()
	if !errors.Is(err, operate.ErrPartly) || !strings.Contains(said, "is not dead but parked") || !strings.Contains(said, "was changed after it was chosen") {
		t.Errorf("Discard returned %v, want ErrPartly and both reasons. It printed:\n%s", err, said)
	}
	if s, err := b.store.CountHeld(t.Context(), "c"); s.Parked != 1 || s.Dead != 1 || err != nil {
		t.Errorf("%d messages are parked and %d dead (%v), want one of each", s.Parked, s.Dead, err)
	}
}
