package terminal

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// newEffects returns a bench with the effect "charge". For each state, it has an effect
// with the state's name as its ID. The consumer "c" has dead and parked messages, too.
func newEffects(t *testing.T) *bench {
	t.Helper()
	b := newBench(t)
	b.hold("1", "", yekbar.StateDead, false)
	b.hold("2", "", yekbar.StateParked, false)
	for _, s := range operate.EffectStates {
		b.plan(string(s))
	}
	b.begin("unknown")
	b.begin("begun")
	b.begin("answered")
	b.answer("answered", "ok")
	b.giveUp("unknown", yekbar.ReasonUnknown)
	b.giveUp("failed", yekbar.ReasonPermanent)
	return b
}

func (b *bench) plan(id string) {
	b.t.Helper()
	m := yekbar.Message{ID: id, Payload: []byte("payload of " + id)}
	m.Header.Set("Idempotency-Key", "key-of-"+id)
	b.holdEffect(&yekbar.HeldMessage{Consumer: "charge", MessageID: id, State: yekbar.StateParked, Reason: yekbar.ReasonPlanned, Message: m})
}

func (b *bench) giveUp(id, reason string) {
	b.t.Helper()
	h := b.effect(id)
	h.State, h.Reason, h.Attempts, h.Errors = yekbar.StateDead, reason, 1, []string{"post: connection reset by peer"}
	b.holdEffect(h)
}

func (b *bench) holdEffect(h *yekbar.HeldMessage) {
	b.t.Helper()
	if held, err := b.store.Hold(b.t.Context(), h, storage.AnyVersion); err != nil || !held {
		b.t.Fatal(held, err)
	}
}

func (b *bench) begin(id string) {
	b.t.Helper()
	if _, begun, err := b.store.BeginCall(b.t.Context(), "charge", id, storage.AnyVersion, time.Hour); err != nil || !begun {
		b.t.Fatal(begun, err)
	}
}

func (b *bench) answer(id, answer string) {
	b.t.Helper()
	if err := b.store.SetAnswer(b.t.Context(), "charge", id, []byte(answer)); err != nil {
		b.t.Fatal(err)
	}
}

// effect returns a held effect, or nil.
func (b *bench) effect(id string) *yekbar.HeldMessage {
	b.t.Helper()
	for h, err := range b.store.Held(b.t.Context(), yekbar.HeldFilter{Consumer: "charge", MessageID: id}) {
		if err != nil {
			b.t.Fatal(err)
		}
		return h
	}
	return nil
}

func (b *bench) calls(id string) storage.EffectCalls {
	b.t.Helper()
	calls, err := b.store.FindCalls(b.t.Context(), "charge", []string{id})
	if err != nil {
		b.t.Fatal(err)
	}
	return calls[id]
}

// refused checks that a command refuses, with this text in its error.
func refused(t *testing.T, kind, err error, text string) {
	t.Helper()
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		t.Errorf("%v, want %q with %q", err, kind, text)
	}
}

func (b *bench) listed(f operate.EffectFilter) (ids []string, list operate.EffectList) {
	b.t.Helper()
	list, err := b.Effects(b.t.Context(), f)
	if err != nil {
		b.t.Fatal(err)
	}
	for _, e := range list.Effects {
		ids = append(ids, e.MessageID)
	}
	return ids, list
}

func TestEffectsList(t *testing.T) {
	b := newEffects(t)
	want := func(f operate.EffectFilter, want ...string) {
		t.Helper()
		f.Limit = 50
		if got, _ := b.listed(f); !slices.Equal(got, want) {
			t.Errorf("%+v: %q, want %q", f, got, want)
		}
	}
	want(operate.EffectFilter{}, "unknown", "failed")
	want(operate.EffectFilter{All: true}, "unknown", "failed", "begun", "answered", "waiting")
	want(operate.EffectFilter{Error: "no such"})
	want(operate.EffectFilter{Error: "RESET … peer"}, "unknown", "failed")
	for _, s := range operate.EffectStates {
		want(operate.EffectFilter{Effect: "charge", State: s}, string(s))
	}
	b.want(b.Print(b.Effects(t.Context(), operate.EffectFilter{Limit: 50})),
		"charge unknown\n    unknown for 0s: the call may have been made", "1 call, 1 failed attempt", "connection reset by peer",
		"yekbar effects show charge unknown", "not listed: 1 waiting: yekbar effects list --state waiting")

	// Calls whose outcome is unclear for long need a look, although a worker still
	// takes care of them.
	b.store.Later(10 * time.Minute)
	b.Now = b.later(10 * time.Minute)
	want(operate.EffectFilter{}, "unknown", "failed", "begun", "answered")

	ctx := t.Context()
	refused(t, operate.ErrRefused, b.Print(b.Effects(ctx, operate.EffectFilter{State: "dead", Limit: 1})), `the states are "unknown"`)
	refused(t, operate.ErrRefused, b.Print(b.Effects(ctx, operate.EffectFilter{State: "failed", All: true, Limit: 1})), "--all")
	refused(t, operate.ErrRefused, b.Print(b.Effects(ctx, operate.EffectFilter{After: 1, Limit: 1})), "--state")
	refused(t, operate.ErrNotFound, b.Print(b.Effects(ctx, operate.EffectFilter{Effect: "chrage", Limit: 1})), `did you mean "charge"?`)
	refused(t, operate.ErrNotFound, b.Print(b.Effects(ctx, operate.EffectFilter{Effect: "c", Limit: 1})), `no effect "c"`)
}

func TestEffectsListSaysWhyEffectsWait(t *testing.T) {
	b, ctx := newEffects(t), t.Context()
	if _, _, err := b.store.TakeTurn(ctx, "charge", 1000*time.Second, 0); err != nil {
		t.Fatal(err)
	}
	b.want(b.Print(b.Effects(ctx, operate.EffectFilter{Limit: 1})), `"charge" is at its rate limit of 0.001 a second`)
	if err := b.store.PauseCalls(ctx, "charge", 10*time.Minute); err != nil {
		t.Fatal(err)
	}
	b.want(b.Print(b.Effects(ctx, operate.EffectFilter{Limit: 1})), `"charge" waits for another `)
	b.store.Later(time.Hour)
	if _, list := b.listed(operate.EffectFilter{Limit: 1}); list.Rates != nil {
		t.Errorf("an hour later: %+v", list.Rates)
	}
}

func TestPagesOfEffects(t *testing.T) {
	b := newBench(t)
	var want []string
	for i := range 250 {
		id := fmt.Sprint("e-", i)
		b.plan(id)
		want = append(want, id)
	}
	slices.Reverse(want)
	var got []string
	f := operate.EffectFilter{State: "waiting", Limit: 120}
	for range 5 {
		ids, list := b.listed(f)
		got = append(got, ids...)
		if f.After = list.Next; f.After == 0 {
			break
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("%d effects: %q", len(got), got)
	}
	b.want(b.Print(b.Effects(t.Context(), operate.EffectFilter{State: "waiting", Limit: 3})), "next: yekbar effects list --state waiting --limit 3 --after ")
	b.want(b.Print(b.Effects(t.Context(), operate.EffectFilter{All: true, Limit: 3})), "not listed: 247 waiting")
}

func TestShowEffect(t *testing.T) {
	b := newEffects(t)
	for id, want := range map[string][]string{
		"unknown":  {"1 begun; 1 of them may have taken effect", "key-of-unknown", "none is stored", "resolve charge unknown --done", "resolve charge unknown --again", "resolve charge unknown --drop", "payload of unknown"},
		"failed":   {"none has begun", "a retry doesn't help", "resolve charge failed --again", "--new-key"},
		"begun":    {"1 begun; 1 of them may", "nothing: a worker"},
		"answered": {"1 begun, and answered", "answer        2 bytes, text:\n\nok", "parked now charge answered"},
		"waiting":  {"parked now charge waiting", "due now"},
	} {
		b.want(b.showEffect("charge", id, "", ""), want...)
	}
	file := filepath.Join(t.TempDir(), "answer")
	b.want(b.showEffect("charge", "answered", "", file), "2 bytes, written to")
	if got, err := os.ReadFile(file); string(got) != "ok" {
		t.Errorf("%q, %v", got, err)
	}
	refused(t, operate.ErrRefused, b.showEffect("charge", "answered", "", file), "--answer: ")
	refused(t, operate.ErrNotFound, b.showEffect("charge", "begun", "", file), "no answer")
	refused(t, operate.ErrNotFound, b.showEffect("charge", "begin", "", ""), "did you mean begun?")
	refused(t, operate.ErrNotFound, b.showEffect("c", "1", "", ""), `no effect "c"`)
	b.said()
	b.want(b.showEffect("charge", "answered", "", "-"), "ok")
}

func TestEffectsDone(t *testing.T) {
	b := newEffects(t)
	ctx := t.Context()
	one := func(id string) operate.Choice { return operate.Choice{Consumer: "charge", IDs: []string{id}} }
	b.want(b.run(b.PlanDone(ctx, one("unknown"), []byte("found\r\n"))), "unknown: done; a worker makes the change that follows, without a call", "no worker of this consumer has run yet")
	if h, c := b.effect("unknown"), b.calls("unknown"); h.State != yekbar.StateParked || string(c.Answer) != "found\r\n" {
		t.Errorf("%+v, %+v", h, c)
	}
	// A stored answer stays.
	b.want(b.run(b.PlanDone(ctx, one("answered"), nil)), "if a worker was just making its call, the call goes on")
	if c := b.calls("answered"); string(c.Answer) != "ok" {
		t.Errorf("%+v", c)
	}
	b.want(b.run(b.PlanDone(ctx, one("failed"), nil)), "the change that follows gets an empty one")
	refused(t, operate.ErrRefused, b.run(b.PlanDone(ctx, operate.Choice{Consumer: "charge", IDs: []string{"begun", "waiting"}}, []byte{})), "--answer")
	refused(t, operate.ErrRefused, b.run(b.PlanDone(ctx, operate.Choice{Consumer: "charge", All: true}, []byte{})), "--answer")
	refused(t, operate.ErrRefused, b.run(b.PlanDone(ctx, operate.Choice{Consumer: "charge", IDs: []string{"begun"}, Error: "x"}, nil)), "--error requires --all")
	refused(t, operate.ErrNotFound, b.run(b.PlanDone(ctx, operate.Choice{Consumer: "c", IDs: []string{"1"}}, nil)), `no effect "c"`)
}

func TestEffectsAgain(t *testing.T) {
	b := newEffects(t)
	ctx := t.Context()
	one := func(id string) operate.Choice { return operate.Choice{Consumer: "charge", IDs: []string{id}} }
	b.want(b.run(b.PlanAgain(ctx, one("unknown"), operate.AgainOptions{})), "warning: unknown: if an earlier call was made, and the destination has forgotten the idempotency key key-of-unknown")
	if h, c := b.effect("unknown"), b.calls("unknown"); h.State != yekbar.StateParked || c.Unclear() != 0 || c.Key != "" {
		t.Errorf("%+v, %+v", h, c)
	}
	b.begin("unknown")
	b.giveUp("unknown", yekbar.ReasonUnknown)
	b.want(b.run(b.PlanAgain(ctx, one("unknown"), operate.AgainOptions{NewKey: true})), "by its new idempotency key")
	if c := b.calls("unknown"); len(c.Key) != 36 {
		t.Errorf("the new key is %q", c.Key)
	}
	b.want(b.showEffect("charge", "unknown", "", ""), "key           "+b.calls("unknown").Key)

	// A call that was answered is not repeated by mistake.
	b.giveUp("answered", yekbar.ReasonAttempts)
	refused(t, operate.ErrRefused, b.run(b.PlanAgain(ctx, one("answered"), operate.AgainOptions{})), "add --even-if-answered")
	if b.effect("answered").State != yekbar.StateDead {
		t.Error("it was repeated")
	}
	b.want(b.run(b.PlanAgain(ctx, one("answered"), operate.AgainOptions{EvenIfAnswered: true})), "a worker makes the call again")
	refused(t, operate.ErrNotFound, b.run(b.PlanAgain(ctx, one("begun"), operate.AgainOptions{})), "not dead but parked")
	refused(t, operate.ErrRefused, b.run(b.PlanAgain(ctx, operate.Choice{Consumer: "charge", All: true}, operate.AgainOptions{NewKey: true})), "name their IDs")
}

// All chooses only unknown effects, and repeats no call that was answered.
func TestAllUnknownEffects(t *testing.T) {
	b := newEffects(t)
	ctx := t.Context()
	for _, id := range []string{"late", "lost"} {
		b.plan(id)
		b.begin(id)
		b.giveUp(id, yekbar.ReasonUnknown)
	}
	b.answer("late", "came later")
	all := operate.Choice{Consumer: "charge", All: true, Error: "reset"}
	b.DryRun = true
	refused(t, operate.ErrPartly, b.run(b.PlanAgain(ctx, all, operate.AgainOptions{})), "1 of 3")
	b.want(nil, "would change 2 messages")
	asked := ""
	b.DryRun, b.Ask = false, func(question string) (bool, error) { asked = question; return true, nil }
	refused(t, operate.ErrPartly, b.run(b.PlanAgain(ctx, all, operate.AgainOptions{})), "1 of 3")
	if said := b.said(); asked != "repeat the calls of 3 messages of charge?" || !strings.Contains(said, `not done: the answer to effect "late"`) {
		t.Errorf("asked %q", asked)
	}
	for id, want := range map[string]yekbar.State{"unknown": yekbar.StateParked, "lost": yekbar.StateParked, "late": yekbar.StateDead, "failed": yekbar.StateDead} {
		if got := b.effect(id).State; got != want {
			t.Errorf("%s is %s, want %s", id, got, want)
		}
	}
}

func TestEffectsDropTellsOfCalls(t *testing.T) {
	b := newEffects(t)
	for id, want := range map[string]string{
		"begun":    "a call has begun at",
		"unknown":  "a call has begun at",
		"answered": "its call was made",
		"waiting":  "if a worker was just making its call",
	} {
		b.want(b.run(b.PlanDrop(t.Context(), operate.Choice{Consumer: "charge", IDs: []string{id}})), want)
	}
}

func TestEffectsDrop(t *testing.T) {
	b := newEffects(t)
	ctx := t.Context()
	b.want(b.run(b.PlanDrop(ctx, operate.Choice{Consumer: "charge", IDs: []string{"waiting", "unknown"}})), "given up", "undo: yekbar dead restore charge waiting unknown --reason TEXT")
	if b.effect("waiting") != nil || b.effect("unknown") != nil {
		t.Error("they are still held")
	}
	b.want(b.run(b.PlanRestore(ctx, operate.Choice{Consumer: "charge", IDs: []string{"waiting", "unknown"}}, "")), "waiting: restored")
	if c := b.calls("unknown"); b.effect("waiting").State != yekbar.StateParked || c.Unclear() != 1 {
		t.Errorf("not restored as they were: %+v", c)
	}
}

func TestEffectsRestored(t *testing.T) {
	b := newEffects(t)
	ctx := t.Context()
	b.DryRun = true
	b.want(b.run(b.PlanRestored(ctx, "charge")), "2 effects would be treated")
	if c := b.calls("waiting"); c.Calls != 0 {
		t.Errorf("the dry run has changed %+v", c)
	}
	b.DryRun = false
	b.want(b.run(b.PlanRestored(ctx, "charge")), "2 effects are now treated")
	if c := b.calls("waiting"); c.Unclear() != 1 {
		t.Errorf("%+v", c)
	}
	refused(t, operate.ErrNotFound, b.run(b.PlanRestored(ctx, "c")), `no effect "c"`)
}

// A replay can't repeat the call of an unknown effect, so the commands for dead
// messages point to those for effects.
func TestDeadCommandsKnowEffects(t *testing.T) {
	b := newEffects(t)
	ctx := t.Context()
	refused(t, operate.ErrRefused, b.run(b.PlanReplay(ctx, operate.Choice{Consumer: "charge", IDs: []string{"unknown"}}, operate.ReplayOptions{})), "use yekbar effects resolve")
	b.want(b.run(b.PlanReplay(ctx, operate.Choice{Consumer: "charge", All: true}, operate.ReplayOptions{})), "Look at each: yekbar effects list charge", "replay: 1 message")
	b.want(b.show(yekbar.StateDead, "charge", "unknown"), "yekbar effects show charge unknown")
}

func TestStatusCountsEffects(t *testing.T) {
	b := newBench(t)
	b.hold("1", "", yekbar.StateDead, false)
	if err := b.status(""); err != nil || strings.Contains(b.said(), "effects") {
		t.Errorf("there are no effects: %v", err)
	}
	b = newEffects(t)
	b.store.Later(5 * time.Minute)
	b.Now = b.later(5 * time.Minute)
	b.want(b.status(""), "effects: 1 unknown, 1 failed, 3 parked (the oldest for 5m)", "yekbar effects list\n")
	b.want(b.status("charge"), "yekbar effects list charge")
}

// Nobody is told to repeat a call that may have been made, whyever its effect is dead.
func TestEffectsShowAFailedEffectWithAnUnclearCall(t *testing.T) {
	b := newEffects(t)
	b.giveUp("begun", yekbar.ReasonAttempts)
	b.want(b.showEffect("charge", "begun", "", ""), "failed: the call may have been made", "ask the destination whether the call was made")
}
