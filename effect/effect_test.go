package effect_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

type tx = *memstore.Tx

const name = "charge"

var person = yekbar.Actor{Name: "ann", Reason: "test"}

// A lab has a database in memory with planned effects, and workers that perform
// them.
type lab struct {
	*testing.T
	store *memtest.Store
}

func newLab(t *testing.T) lab { return lab{t, memtest.New()} }

func (l lab) effect(do effect.DoFunc, then effect.ThenFunc[tx], c effect.Config) *effect.Effect[tx] {
	l.Helper()
	e, err := effect.New(name, l.store, do, then, c)
	if err != nil {
		l.Fatal(err)
	}
	return e
}

// plan plans messages in one transaction.
func (l lab) plan(e *effect.Effect[tx], ms ...*yekbar.Message) {
	l.Helper()
	err := l.store.InTx(l.Context(), func(ctx context.Context, tx tx) error {
		for _, m := range ms {
			if err := e.Plan(ctx, tx, m); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		l.Fatal(err)
	}
}

func order(id string) *yekbar.Message {
	return &yekbar.Message{ID: id, Payload: []byte("card of " + id)}
}

// run runs a worker until the effects with these IDs are no longer parked.
func (l lab) run(e *effect.Effect[tx], ids ...string) {
	l.Helper()
	l.runUntil(e, worker.Config{}, func() bool {
		return !slices.ContainsFunc(ids, func(id string) bool { return l.state(id) == yekbar.StateParked })
	})
}

func (l lab) runUntil(e *effect.Effect[tx], c worker.Config, done func() bool) {
	l.Helper()
	c.Backoff, c.Logger = yekbar.Backoff{Min: 5 * time.Millisecond, Max: 20 * time.Millisecond}, slog.New(slog.DiscardHandler)
	w, err := e.Worker(c)
	if err != nil {
		l.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(l.Context(), 20*time.Second)
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	for !done() && wait.For(ctx, time.Millisecond) {
	}
	if ctx.Err() != nil {
		l.Errorf("the effects were not decided within 20 s; health: %v", w.Health())
	}
	cancel()
	if err := <-ended; err != nil {
		l.Error(err)
	}
}

func (l lab) state(id string) yekbar.State {
	c, _ := l.store.Claim(context.Background(), name, id)
	return c.State
}

// wantState checks an effect's state, and its reason if it is held.
func (l lab) wantState(id string, want yekbar.State, reason string) {
	l.Helper()
	if got := l.state(id); got != want {
		l.Errorf("effect %q is %q, want %q", id, got, want)
	}
	for h, err := range l.store.Held(l.Context(), yekbar.HeldFilter{Consumer: name, MessageID: id}) {
		if err != nil || h.Reason != reason {
			l.Errorf("effect %q is held as %q (errors %q, %v), want %q", id, h.Reason, h.Errors, err, reason)
		}
	}
}

// A bank charges cards. It remembers keys, and counts charges and calls.
type bank struct {
	mu      sync.Mutex
	keys    []string
	answers func(call int) error // nil: always right
}

func (b *bank) charge(_ context.Context, c *effect.Call) ([]byte, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.keys = append(b.keys, c.Key)
	if b.answers != nil {
		if err := b.answers(len(b.keys)); err != nil {
			return nil, err
		}
	}
	return []byte("charged " + string(c.Payload)), nil
}

func (b *bank) wantCalls(t *testing.T, calls, charges int) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	unique := slices.Compact(slices.Sorted(slices.Values(b.keys)))
	if len(b.keys) != calls || len(unique) != charges {
		t.Errorf("the bank got %d calls with %d keys, want %d and %d", len(b.keys), len(unique), calls, charges)
	}
}

func put(_ context.Context, tx tx, c *effect.Call, answer []byte) error {
	return tx.Put("paid "+c.ID, answer)
}

func (l lab) wantPaid(id, want string) {
	l.Helper()
	if v, _ := l.store.Get("paid " + id); string(v) != want {
		l.Errorf("the change after the answer stored %q, want %q", v, want)
	}
}

var errTimeout = errors.New("no answer")

// failures answers with these errors, and then rightly.
func failures(errs ...error) func(int) error {
	return func(call int) error {
		if call <= len(errs) {
			return errs[call-1]
		}
		return nil
	}
}

func TestPerform(t *testing.T) {
	l, b := newLab(t), &bank{}
	e := l.effect(b.charge, put, effect.Config{})
	l.plan(e, order("o1"))
	l.run(e, "o1")
	l.wantState("o1", yekbar.StateApplied, "")
	l.wantPaid("o1", "charged card of o1")
	l.plan(e, order("o1")) // again: nothing happens
	l.run(e, "o1")
	b.wantCalls(t, 1, 1)
	if calls, err := l.store.FindCalls(t.Context(), name, []string{"o1"}); len(calls) != 0 || err != nil {
		t.Errorf("the record of an effect that was performed stays: %+v, %v", calls, err)
	}
	if c, _ := l.store.Claim(t.Context(), name, "o1"); string(c.Result) != "charged card of o1" {
		t.Errorf("the stored answer is %q", c.Result)
	}
}

// What an error of the DoFunc leads to.
func TestErrorsOfDo(t *testing.T) {
	refused := errors.New("refused")
	for _, c := range []struct {
		name   string
		config effect.Config
		errs   []error
		calls  int
		state  yekbar.State
		reason string
	}{
		{"an unclear call is not repeated", effect.Config{}, []error{errTimeout}, 1, yekbar.StateDead, yekbar.ReasonUnknown},
		{"within Repeat it is, with the same key", effect.Config{Repeat: time.Hour}, []error{errTimeout, errTimeout}, 3, yekbar.StateApplied, ""},
		{"within Repeat, Config.MaxAttempts doesn't count", effect.Config{Repeat: time.Hour}, slices.Repeat([]error{errTimeout}, 12), 13, yekbar.StateApplied, ""},
		{"with Forever it does", effect.Config{Repeat: effect.Forever}, slices.Repeat([]error{errTimeout}, 12), 10, yekbar.StateDead, yekbar.ReasonUnknown},
		{"a call that did nothing is made again", effect.Config{}, []error{effect.NotDone(refused), effect.NotDone(refused)}, 3, yekbar.StateApplied, ""},
		{"but not more often than allowed", effect.Config{}, slices.Repeat([]error{effect.NotDone(refused)}, 12), 10, yekbar.StateDead, yekbar.ReasonAttempts},
		{"a destination that can't be reached costs no attempt", effect.Config{}, []error{effect.Unreachable(refused)}, 2, yekbar.StateApplied, ""},
		{"a permanent refusal", effect.Config{}, []error{yekbar.Permanent(refused)}, 1, yekbar.StateDead, yekbar.ReasonPermanent},
		{"after an unclear call, a refusal proves nothing", effect.Config{Repeat: time.Hour}, []error{errTimeout, yekbar.Permanent(refused)}, 2, yekbar.StateDead, yekbar.ReasonUnknown},
		{"nor do calls that did nothing", effect.Config{Repeat: effect.Forever}, append([]error{errTimeout}, slices.Repeat([]error{effect.NotDone(refused)}, 12)...), 10, yekbar.StateDead, yekbar.ReasonUnknown},
		{"an error of another database is unclear too", effect.Config{}, []error{yekbar.ErrUnavailable}, 1, yekbar.StateDead, yekbar.ReasonUnknown},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			l, b := newLab(t), &bank{answers: failures(c.errs...)}
			e := l.effect(b.charge, put, c.config)
			l.plan(e, order("o1"))
			l.run(e, "o1")
			l.wantState("o1", c.state, c.reason)
			b.wantCalls(t, c.calls, 1)
		})
	}
}

func TestDoPanics(t *testing.T) {
	l := newLab(t)
	e := l.effect(func(context.Context, *effect.Call) ([]byte, error) { panic("a bug") }, nil, effect.Config{})
	l.plan(e, order("o1"))
	l.run(e, "o1")
	l.wantState("o1", yekbar.StateDead, yekbar.ReasonUnknown)
}

// A change that fails doesn't repeat the call, in this process or another one.
func TestThenFails(t *testing.T) {
	l, b := newLab(t), &bank{}
	var fails atomic.Int32
	fails.Store(3)
	e := l.effect(b.charge, func(ctx context.Context, tx tx, c *effect.Call, answer []byte) error {
		if fails.Add(-1) >= 0 {
			return errors.New("a bug")
		}
		return put(ctx, tx, c, answer)
	}, effect.Config{})
	l.plan(e, order("o1"))
	l.runUntil(e, worker.Config{}, func() bool { return fails.Load() < 3 })
	l.store.Later(time.Hour) // the first worker's lease ends
	l.run(e, "o1")
	l.wantState("o1", yekbar.StateApplied, "")
	l.wantPaid("o1", "charged card of o1")
	b.wantCalls(t, 1, 1)
}

// The process died after the call began.
func TestCrash(t *testing.T) {
	for _, c := range []struct {
		config effect.Config
		after  time.Duration
		state  yekbar.State
		reason string
		calls  int
	}{
		{effect.Config{}, 0, yekbar.StateDead, yekbar.ReasonUnknown, 0},
		{effect.Config{Repeat: time.Hour}, 50 * time.Minute, yekbar.StateApplied, "", 1},
		{effect.Config{Repeat: time.Hour}, time.Hour - 30*time.Second, yekbar.StateDead, yekbar.ReasonUnknown, 0}, // it could end too late
		{effect.Config{Repeat: effect.Forever}, 1000 * time.Hour, yekbar.StateApplied, "", 1},
	} {
		t.Run(fmt.Sprint(c.config.Repeat, " ", c.after), func(t *testing.T) {
			t.Parallel()
			l, b := newLab(t), &bank{}
			e := l.effect(b.charge, put, c.config)
			l.plan(e, order("o1"))
			if _, begun, err := l.store.BeginCall(t.Context(), name, "o1", storage.AnyVersion, 0); !begun || err != nil {
				t.Fatal(begun, err)
			}
			l.store.Later(c.after)
			l.run(e, "o1")
			l.wantState("o1", c.state, c.reason)
			b.wantCalls(t, c.calls, c.calls)
		})
	}
}

// A person decides about an unclear effect.
func TestPersonDecides(t *testing.T) {
	for _, c := range []struct {
		name   string
		decide func(l lab) error
		calls  int
		keys   int
		state  yekbar.State
		paid   string
	}{
		{"replaying alone repeats no call", func(l lab) error {
			return l.store.ReplayAnyway(l.Context(), name, "o1", storage.AnyVersion, nil, person)
		}, 1, 1, yekbar.StateDead, ""},
		{"it was done", func(l lab) error {
			return l.store.EffectDone(l.Context(), name, "o1", storage.AnyVersion, []byte("seen"), person)
		}, 1, 1, yekbar.StateApplied, "seen"},
		{"again, with the same key", func(l lab) error {
			return l.store.RepeatEffect(l.Context(), name, "o1", storage.AnyVersion, "", person)
		}, 2, 1, yekbar.StateApplied, "charged card of o1"},
		{"again, with another key", func(l lab) error {
			return l.store.RepeatEffect(l.Context(), name, "o1", storage.AnyVersion, "another", person)
		}, 2, 2, yekbar.StateApplied, "charged card of o1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			l, b := newLab(t), &bank{answers: failures(errTimeout)}
			e := l.effect(b.charge, put, effect.Config{})
			l.plan(e, order("o1"))
			l.run(e, "o1")
			if err := c.decide(l); err != nil {
				t.Fatal(err)
			}
			l.run(e, "o1")
			l.wantState("o1", c.state, yekbar.ReasonUnknown)
			l.wantPaid("o1", c.paid)
			b.wantCalls(t, c.calls, c.keys)
		})
	}
}

func TestAsk(t *testing.T) {
	for _, c := range []struct {
		name  string
		ask   func(call int32) (answer []byte, done bool, err error)
		state yekbar.State
		paid  string
		calls int
	}{
		{"it arrived", func(int32) ([]byte, bool, error) { return []byte("found"), true, nil }, yekbar.StateApplied, "found", 1},
		{"it did not", func(int32) ([]byte, bool, error) { return nil, false, nil }, yekbar.StateApplied, "charged card of o1", 2},
		{"no answer to that either, at first", func(call int32) ([]byte, bool, error) {
			if call < 3 {
				return nil, false, errTimeout
			}
			return []byte("found"), true, nil
		}, yekbar.StateApplied, "found", 1},
		{"nor later", func(int32) ([]byte, bool, error) { return nil, false, errTimeout }, yekbar.StateDead, "", 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			l, b := newLab(t), &bank{answers: failures(errTimeout)}
			var asked atomic.Int32
			e := l.effect(b.charge, put, effect.Config{
				Timeout: 20 * time.Millisecond,
				Ask: func(_ context.Context, call *effect.Call) ([]byte, bool, error) {
					if call.Key == "" {
						t.Error("Ask got no key")
					}
					return c.ask(asked.Add(1))
				},
			})
			l.plan(e, order("o1"))
			l.run(e, "o1")
			l.wantState("o1", c.state, yekbar.ReasonUnknown)
			l.wantPaid("o1", c.paid)
			b.wantCalls(t, c.calls, 1)
		})
	}
}

// The answer comes after another worker has set the effect aside as unclear.
func TestLateAnswer(t *testing.T) {
	l := newLab(t)
	begun, answer := make(chan struct{}), make(chan struct{})
	e := l.effect(func(context.Context, *effect.Call) ([]byte, error) {
		close(begun)
		<-answer
		return []byte("late"), nil
	}, put, effect.Config{})
	l.plan(e, order("o1"))
	var wg sync.WaitGroup
	wg.Go(func() {
		// With room for more effects, this worker could take its own again, and so renew the lease.
		l.runUntil(e, worker.Config{Concurrency: 1}, func() bool { return l.state("o1") == yekbar.StateApplied })
	})
	<-begun
	l.store.Later(time.Hour) // the lease ends, as if this worker had stopped
	l.run(e, "o1")
	l.wantState("o1", yekbar.StateDead, yekbar.ReasonUnknown)
	close(answer)
	wg.Wait()
	l.wantState("o1", yekbar.StateApplied, "")
	l.wantPaid("o1", "late")
}

// Effects of one key follow one another, also while the first one fails.
func TestOrder(t *testing.T) {
	l := newLab(t)
	var mu sync.Mutex
	var done []string
	failed := 0
	e := l.effect(func(_ context.Context, c *effect.Call) ([]byte, error) {
		mu.Lock()
		defer mu.Unlock()
		if c.ID == "a1" && failed < 2 {
			failed++
			return nil, errTimeout
		}
		done = append(done, c.ID)
		return nil, nil
	}, nil, effect.Config{Repeat: time.Hour})
	ids := []string{"a1", "a3", "a2"}
	var ms []*yekbar.Message
	for _, id := range ids {
		ms = append(ms, &yekbar.Message{ID: id, OrderingKey: "a"})
	}
	l.plan(e, ms...)
	l.run(e, ids...)
	if !slices.Equal(done, ids) {
		t.Errorf("performed in the order %q, want %q", done, ids)
	}
}

func TestPlan(t *testing.T) {
	l, b := newLab(t), &bank{}
	e := l.effect(b.charge, nil, effect.Config{})
	l.plan(e, order("o1"))
	changed := order("o1")
	changed.Payload = []byte("another card")
	err := l.store.InTx(t.Context(), func(ctx context.Context, tx tx) error { return e.Plan(ctx, tx, changed) })
	if conflict := (*yekbar.ConflictError)(nil); !errors.As(err, &conflict) || conflict.MessageID != "o1" {
		t.Errorf("planning another payload with the same ID returned %v", err)
	}
	rolledBack := errors.New("rolled back")
	err = l.store.InTx(t.Context(), func(ctx context.Context, tx tx) error {
		return errors.Join(e.Plan(ctx, tx, order("o2")), rolledBack)
	})
	if !errors.Is(err, rolledBack) || l.state("o2") != "" {
		t.Errorf("the effect of a transaction that was rolled back is %q (%v)", l.state("o2"), err)
	}
	m := order("")
	l.plan(e, m)
	if m.ID == "" || m.Header != nil {
		t.Errorf("Plan left the message %+v, want an ID and no other change", m)
	}
}

func TestPlanRefusesAKeyPastItsLimit(t *testing.T) {
	l, b := newLab(t), &bank{}
	e := l.effect(b.charge, nil, effect.Config{})
	m := order("o1")
	m.OrderingKey = strings.Repeat("k", 64<<10+1)

	err := l.store.InTx(t.Context(), func(ctx context.Context, tx tx) error { return e.Plan(ctx, tx, m) })
	if err == nil || !strings.Contains(err.Error(), "65537 bytes") {
		t.Errorf("got %v, want a refusal", err)
	}
}

// A handler that runs again plans the same effects.
func TestPlanInHandlerThatRunsAgain(t *testing.T) {
	l, b := newLab(t), &bank{}
	e := l.effect(b.charge, nil, effect.Config{})
	var tries [][]string
	h := func(ctx context.Context, tx tx, _ *yekbar.Message) error {
		first, second := order(""), order("")
		err := errors.Join(e.Plan(ctx, tx, first), e.Plan(ctx, tx, second))
		if tries = append(tries, []string{first.ID, second.ID}); len(tries) == 1 {
			return fmt.Errorf("%w: deadlock", yekbar.ErrTransient)
		}
		return err
	}
	c, err := yekbar.NewConsumer("orders", l.store, h, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Process(t.Context(), order("o1")); err != nil {
		t.Fatal(err)
	}
	if len(tries) != 2 || !slices.Equal(tries[0], tries[1]) || tries[0][0] == tries[0][1] {
		t.Errorf("the handler planned %q", tries)
	}
}

func TestKeyOfYourOwn(t *testing.T) {
	l, b := newLab(t), &bank{}
	e := l.effect(b.charge, nil, effect.Config{Key: func(m *yekbar.Message) string { return "shop-" + m.ID }})
	l.plan(e, order("o1"))
	l.run(e, "o1")
	if !slices.Equal(b.keys, []string{"shop-o1"}) {
		t.Errorf("the keys were %q", b.keys)
	}
}

func TestNewReportsAllProblems(t *testing.T) {
	_, err := effect.New(" x", memtest.New(), nil, nil, effect.Config{Repeat: time.Second, Timeout: time.Minute, Consumer: yekbar.Config{Timeout: -1, Entity: yekbar.EntityFromJSON("id", "v"), OrderingKey: yekbar.FromJSON("id"),
		CheckTenant: func(context.Context, *yekbar.Message) error { return nil }}})
	for _, want := range []string{"DoFunc", "CheckTenant", "Repeat", "space", "Timeout is -1ns", "Consumer.Entity", "OrderingKey"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error doesn't tell of %q: %v", want, err)
		}
	}
}
