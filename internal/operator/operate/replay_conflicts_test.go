package operate

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A meterLab has a worker for the readings of a meter. A reading is written as "boot counter value".
type meterLab struct {
	*testing.T
	store  *memtest.Store
	broker *membroker.Broker
	op     *Operator
	id     atomic.Pointer[func(boot, counter string) string]
}

var meterReader = yekbar.Actor{Name: "ada", Reason: "the IDs have the boot now"}

func byCounter(_, counter string) string { return counter }
func byBoth(boot, counter string) string { return boot + "-" + counter }

// withRestartedMeter runs a test after the meter has sent two readings, and has then restarted.
func withRestartedMeter(t *testing.T, test func(*meterLab)) {
	synctest.Test(t, func(t *testing.T) {
		l := &meterLab{T: t, store: memtest.New(), broker: membroker.New(membroker.Config{Topics: []string{"readings"}})}
		l.useID(byCounter)
		l.op = must.Get(New(l.store))

		record := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			applied, _ := tx.Get("applied")
			return tx.Put("applied", append(applied, strings.Fields(string(m.Payload))[2]...))
		}
		id := func(m *yekbar.Message) (source, id string, _ error) {
			fields := strings.Fields(string(m.Payload))
			return "", (*l.id.Load())(fields[0], fields[1]), nil
		}
		consumer := must.Get(yekbar.NewConsumer("meter", l.store, record, yekbar.Config{ID: id}))
		w := must.Get(worker.New(l.broker.Source("readings"), consumer, worker.Config{Concurrency: 1, Logger: slog.New(slog.DiscardHandler)}))
		stop := wait.Start(t.Context(), func(ctx context.Context) {
			if err := w.Run(ctx); err != nil {
				t.Error(err)
			}
		})
		defer stop()

		l.send("A 1 a", "A 2 b")
		test(l)
	})
}

// useID acts like a deploy with another Config.ID.
func (l *meterLab) useID(id func(boot, counter string) string) { l.id.Store(&id) }

func (l *meterLab) send(readings ...string) {
	for _, r := range readings {
		must.Get(0, l.broker.Publisher().Publish(l.Context(), []*yekbar.Message{{Topic: "readings", Payload: []byte(r)}}))
		wait.For(l.Context(), time.Second)
	}
}

func (l *meterLab) replay(c Choice, options ReplayOptions) Changes {
	l.Helper()
	c.Consumer = "meter"
	plan, err := l.op.PlanReplay(l.Context(), c, options)
	must.Succeed(l, err)
	changes, err := plan.Apply(l.Context(), meterReader)
	must.Succeed(l, err)
	wait.For(l.Context(), time.Minute)
	return changes
}

// replayCause replays the conflicts, which must all have one cause.
func (l *meterLab) replayCause() {
	l.Helper()
	causes := must.Get(l.op.Causes(l.Context(), "meter")).Causes
	if len(causes) != 1 {
		l.Fatalf("the conflicts have %d causes, want one: %+v", len(causes), causes)
	}
	l.replay(Choice{All: true, HeldAs: yekbar.ReasonConflict, Cause: causes[0].Cause}, ReplayOptions{})
}

// want compares the values that have taken effect, and returns the IDs of the dead letters.
func (l *meterLab) want(values string, conflicts int) (dead []string) {
	l.Helper()
	for h, err := range l.store.Held(l.Context(), yekbar.HeldFilter{Consumer: "meter"}) {
		must.Succeed(l, err)
		if h.Reason != yekbar.ReasonConflict {
			l.Errorf("%q is held as %s: %q", h.Message.Payload, h.Reason, h.Errors)
		}
		if used := messageids.OriginalOf(lastError(h)); used == "" || used == h.MessageID {
			l.Errorf("the error doesn't name the ID that was used: %s", lastError(h))
		}
		dead = append(dead, h.MessageID)
	}

	if applied, _ := l.store.Get("applied"); string(applied) != values || len(dead) != conflicts {
		l.Fatalf("%q have taken effect, and %d conflicts are left; want %q and %d", applied, len(dead), values, conflicts)
	}
	return dead
}

func TestConflictsAreReplayedTogether(t *testing.T) {
	for name, test := range map[string]func(*meterLab){
		"each takes effect once under its new ID": func(l *meterLab) {
			l.send("B 1 c", "B 2 d")
			l.want("ab", 2)
			l.useID(byBoth)
			l.send("B 2 d")
			l.replayCause()
			l.send("B 1 c")
			l.want("abdc", 0)
		},
		"the new ID doesn't tell two of them apart": func(l *meterLab) {
			l.send("B 1 c", "B 1 x")
			l.useID(byBoth)
			l.replayCause()
			l.replayCause()
			dead := l.want("abc", 1)

			l.replay(Choice{IDs: dead}, ReplayOptions{EvenIfApplied: true})
			l.want("abcx", 0)
		},
		"a person has had a copy applied before": func(l *meterLab) {
			l.send("B 1 c")
			first := l.want("ab", 1)

			// A broker with offsets gives each copy a dead letter of its own.
			second := must.Get(l.op.search().Held(l.Context(), "meter", first[0]))
			second.MessageID = messageids.Held([]byte("another offset"))
			must.Get(l.store.Hold(l.Context(), second, storage.AnyVersion))

			l.replay(Choice{IDs: first}, ReplayOptions{EvenIfApplied: true})
			l.useID(byBoth)
			l.replayCause()
			l.want("abc", 1)
		},
		"the ID is corrected only after a first replay": func(l *meterLab) {
			l.send("B 1 c", "B 2 d")
			l.replayCause()
			l.want("ab", 2)
			l.useID(byBoth)
			l.replayCause()
			l.want("abcd", 0)
		},
		"the ID is the same, and the first claim is gone": func(l *meterLab) {
			l.send("B 1 c")
			must.Succeed(l, l.store.Forget(l.Context(), "meter", "1", meterReader))
			l.replayCause()
			l.replayCause()
			l.want("ab", 1)
		},
		"the new function finds no ID": func(l *meterLab) {
			l.send("B 1 c")
			l.useID(func(_, _ string) string { return "" })
			l.replayCause()
			l.want("ab", 1)
		},
		"a replay of all dead letters leaves them out": func(l *meterLab) {
			l.send("B 1 c")
			l.useID(byBoth)
			if left := l.replay(Choice{All: true}, ReplayOptions{}).LeftOut; left[yekbar.ReasonConflict] != 1 {
				l.Errorf("left out: %v", left)
			}
			l.want("ab", 1)
		},
	} {
		t.Run(name, func(t *testing.T) { withRestartedMeter(t, test) })
	}
}

// A rename can leave a conflict of an effect. Its worker would make the call whatever the ID is.
func TestTheConflictsOfAnEffectAreLeftOut(t *testing.T) {
	store := memtest.New()
	must.Succeed(t, store.Register(t.Context(), storage.Registration{Consumer: "charge", Subscription: effect.Subscription}))
	must.Get(store.Hold(t.Context(), &yekbar.HeldMessage{
		Consumer: "charge", MessageID: messageids.Held(nil), State: yekbar.StateDead, Reason: yekbar.ReasonConflict,
	}, storage.AnyVersion))

	plan := must.Get(must.Get(New(store)).PlanReplay(t.Context(), Choice{Consumer: "charge", All: true, HeldAs: yekbar.ReasonConflict}, ReplayOptions{}))
	if changes, _ := plan.Apply(t.Context(), meterReader); changes.Changed != 0 || changes.LeftOut[yekbar.ReasonConflict] != 1 {
		t.Errorf("%d were replayed, and %v left out", changes.Changed, changes.LeftOut)
	}
}
