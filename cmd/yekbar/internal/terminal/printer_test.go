package terminal

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
)

var ada = yekbar.Actor{Name: "ada", Reason: "a test"}

// A bench has an Operator over a memstore, and a Printer with its output.
type bench struct {
	*operate.Operator
	Printer
	Decision
	t     *testing.T
	store *memtest.Store
	out   bytes.Buffer
	notes bytes.Buffer
}

func newBench(t *testing.T) *bench {
	t.Helper()
	b := &bench{t: t, store: memtest.New(), Decision: Decision{By: ada}}
	b.Out, b.Notes = &b.out, &b.notes
	b.operate(b.store)
	if err := b.store.Register(t.Context(), storage.Registration{Consumer: "c", Subscription: "s"}); err != nil {
		t.Fatal(err)
	}
	return b
}

func (b *bench) operate(store any) {
	b.t.Helper()
	var err error
	if b.Operator, err = operate.New(store); err != nil {
		b.t.Fatal(err)
	}
}

// run carries out a plan, unless err is set.
func (b *bench) run(plan any, err error) error {
	if err != nil {
		return err
	}
	switch plan := plan.(type) {
	case *operate.Plan[operate.Change]:
		return CarryOut(b.t.Context(), &b.Printer, plan, b.Decision)
	case *operate.Plan[operate.Assumed]:
		return CarryOut(b.t.Context(), &b.Printer, plan, b.Decision)
	case *operate.Plan[operate.Pruned]:
		return CarryOut(b.t.Context(), &b.Printer, plan, b.Decision)
	case *operate.Plan[recovering.Rewound]:
		return CarryOut(b.t.Context(), &b.Printer, plan, b.Decision)
	}
	return CarryOut(b.t.Context(), &b.Printer, plan.(*operate.Plan[operate.Changes]), b.Decision)
}

func (b *bench) status(consumer string) error {
	return b.Print(b.Status(b.t.Context(), operate.StatusOptions{Consumer: consumer, Outbox: true}))
}

func (b *bench) show(state yekbar.State, consumer, id string) error {
	d, err := b.Show(b.t.Context(), state, consumer, id, operate.Related{Order: true, Originals: true})
	if err != nil {
		return err
	}
	return b.Message(d, "")
}

func (b *bench) showEffect(effect, id, raw, answer string) error {
	e, err := b.ShowEffect(b.t.Context(), effect, id, operate.Related{Order: true})
	if err != nil {
		return err
	}
	return b.Effect(e, raw, answer)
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
	if _, err := b.store.Hold(b.t.Context(), h, storage.AnyVersion); err != nil {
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
		return b.run(b.PlanReplay(ctx, operate.Choice{Consumer: "c", IDs: []string{id}}, operate.ReplayOptions{}))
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
	b.want(replay("6"), "replayed")
	if b.said() != "" {
		t.Error("there is a warning for a message without an ordering key")
	}
}

// The oldest message is replayed first, also if the messages are read in
// several pages.
func TestReplayAllIsInOrder(t *testing.T) {
	b := newBench(t)
	var want []string
	for i := range 250 {
		want = append(want, fmt.Sprint("m-", i))
		b.hold(want[i], "", yekbar.StateDead, false)
	}
	b.want(b.run(b.PlanReplay(t.Context(), operate.Choice{Consumer: "c", All: true}, operate.ReplayOptions{})), "replay: 250 messages")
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
		if err := b.Print(b.List(t.Context(), yekbar.StateDead, operate.ListFilter{After: after, Limit: 3})); err != nil {
			t.Fatal(err)
		}
		var list struct {
			Messages []struct {
				MessageID string `json:"message_id"`
			}
			Next int64 `json:"next_after"`
		}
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
	err := b.run(b.PlanDiscard(t.Context(), operate.Choice{Consumer: "c", IDs: []string{"1", "2", "4", "3"}}))
	if said := b.said(); !errors.Is(err, operate.ErrPartly) || !strings.Contains(said, "3: discarded") || !strings.Contains(said, "not dead but parked") {
		t.Errorf("%v", err)
	}
	if err := b.run(b.PlanDiscard(t.Context(), operate.Choice{Consumer: "c", IDs: []string{"1", "2"}})); !errors.Is(err, operate.ErrNotFound) {
		t.Errorf("%v", err)
	}
}

func TestChangesRequireANameAndAReason(t *testing.T) {
	b := newEffects(t)
	ctx, one, effect := t.Context(), operate.Choice{Consumer: "c", IDs: []string{"1"}}, operate.Choice{Consumer: "charge", IDs: []string{"unknown"}}
	w := b.rewindable()
	b.apply("applied")
	for name, do := range map[string]func() error{
		"replay":  func() error { return b.run(b.PlanReplay(ctx, one, operate.ReplayOptions{})) },
		"discard": func() error { return b.run(b.PlanDiscard(ctx, one)) },
		"due":     func() error { return b.run(b.PlanDue(ctx, one)) },
		"pause":   func() error { return b.run(b.PlanPause(ctx, "c", true)) },
		"forget":  func() error { return b.run(b.PlanForget(ctx, "c", "applied")) },
		"confirm": func() error { return b.run(b.PlanConfirm(ctx, "c", "t")) },
		"prune":   func() error { return b.run(b.PlanPrune(ctx, "c", operate.PruneOptions{Batch: 1})) },
		"rewind":  func() error { return b.run(recovering.PlanRewind(ctx, b.Operator, "c", w)) },

		"effects done":     func() error { return b.run(b.PlanDone(ctx, effect, nil)) },
		"effects again":    func() error { return b.run(b.PlanAgain(ctx, effect, operate.AgainOptions{})) },
		"effects drop":     func() error { return b.run(b.PlanDrop(ctx, effect)) },
		"effects restored": func() error { return b.run(b.PlanRestored(ctx, "charge")) },
	} {
		for _, by := range []yekbar.Actor{{}, {Name: "ada"}, {Reason: "why"}, {Name: " ", Reason: "why"}} {
			b.By = by
			if err := do(); err == nil || err.Error() != by.Validate().Error() {
				t.Errorf("%s by %+v: %v", name, by, err)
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
	b.want(b.run(b.PlanPrune(ctx, "c", operate.PruneOptions{Retention: time.Hour, Batch: 2})), "0 claims deleted", "no watermark")
	b.store.Later(61 * time.Minute)
	b.want(b.run(b.PlanPrune(ctx, "c", operate.PruneOptions{Retention: time.Hour, Batch: 2})), "0 claims deleted", "younger than a minute")
	b.store.Later(2 * time.Minute)
	b.want(b.run(b.PlanPrune(ctx, "c", operate.PruneOptions{Batch: 2})), "5 claims deleted")
	if b.store.Claims() != 0 || len(b.recorded()) != 3 || b.recorded()[0].Action != "prune" {
		t.Errorf("%d claims left, %v recorded", b.store.Claims(), b.recorded())
	}
}

// A change is not made if its announcement can't be written. A result that can't be
// written is reported once.
func TestWritesThatFail(t *testing.T) {
	b := newBench(t)
	b.addDead("1", yekbar.ReasonAttempts)
	r, closed := io.Pipe()
	_ = r.Close() // never fails
	b.Notes = closed
	err := b.Explain(b.run(b.PlanDiscard(t.Context(), operate.Choice{Consumer: "c", All: true})))
	if !errors.Is(err, io.ErrClosedPipe) || len(b.recorded()) > 0 {
		t.Errorf("%v, and %d changes", err, len(b.recorded()))
	}
	b.Printer = Printer{Out: closed}
	if err := b.Explain(b.show(yekbar.StateDead, "c", "1")); err == nil || err.Error() != io.ErrClosedPipe.Error() {
		t.Errorf("%v", err)
	}
}

func TestCommandsReachTheSameTables(t *testing.T) {
	b := newBench(t)
	b.hold("--all", "", yekbar.StateParked, false)
	b.Connection = " --schema s"
	const want = "yekbar parked show --schema s -- c --all"
	refused(t, operate.ErrNotFound, b.Explain(b.show(yekbar.StateDead, "c", "--all")), want)
	for _, b.JSON = range []bool{false, true} {
		refused(t, operate.ErrNotFound, b.run(b.PlanDiscard(t.Context(), operate.Choice{Consumer: "c", IDs: []string{"--all", "none"}})), "nothing was changed")
		b.want(nil, want)
	}
}
