package worker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

var errBadPrice = errors.New("the price is no number")

// failUntilRepaired returns a handler that writes the logs of the keys. It fails for one message,
// until repaired is set.
func failUntilRepaired(id string, failure error, repaired *atomic.Bool) handler {
	return func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if m.ID == id && !repaired.Load() {
			return failure
		}
		return appendToKeyLog(tx, m)
	}
}

func (l *lab) expectKeyLog(key, want string) {
	l.t.Helper()
	if got := l.keyLog(key); got != want {
		l.t.Errorf("key %s was applied as %q, want %q; held: %v", key, got, want, heldMessages(l.t, l.store))
	}
}

func TestAKeyWaitsBehindItsDeadLetter(t *testing.T) {
	permanent := yekbar.Permanent(errBadPrice)
	for name, c := range map[string]struct {
		broker  func(*broker.Capabilities)
		config  worker.Config
		failure error
	}{
		"the broker keeps keys":  {withKeyAffinity, worker.Config{}, permanent},
		"the broker shares keys": {nil, worker.Config{}, permanent},
		"no attempt is left":     {nil, worker.Config{}, errBadPrice},
		"in a batch":             {withKeyAffinity, worker.Config{Batch: 10}, permanent},
		"in a strict order":      {nil, worker.Config{Order: worker.Strict, SingleProcess: true}, permanent},
		"the handler commits":    {nil, worker.Config{}, &yekbar.BoundaryError{What: "COMMIT", Escaped: true}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, c.broker)
				a := keyMessages("a", 5)
				publish(t, l.broker, interleave(a[:4], keyMessages("b", 4))...)
				var repaired atomic.Bool
				handle := failUntilRepaired("a-2", c.failure, &repaired)

				first := l.start(handle, yekbar.Config{}, c.config)
				runFor(20 * time.Minute)
				must.Succeed(t, first.stop())

				// The next process knows of the dead letter too.
				publish(t, l.broker, a[4])
				l.start(handle, yekbar.Config{}, c.config)
				runFor(time.Minute)
				l.expectKeyLog("a", "a-1")
				l.expectKeyLog("b", "b-1 b-2 b-3 b-4")

				repaired.Store(true)
				must.Succeed(t, l.store.ReplayAnyway(t.Context(), "inventory", "a-2", storage.AnyVersion, nil, operator))
				runFor(time.Minute)
				l.expectKeyLog("a", "a-1 a-2 a-3 a-4 a-5")
			})
		})
	}
}

func TestAKeyWaitsBehindTheDeadLetterOfAnotherProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		l.start(failUntilRepaired("", nil, new(atomic.Bool)), yekbar.Config{}, worker.Config{})
		runFor(time.Minute + time.Second)

		a := keyMessages("a", 2)
		l.holdDead(a[0], true)
		publish(t, l.broker, a[1])
		runFor(time.Minute)
		l.expectKeyLog("a", "")
	})
}

// holdDead stores a dead letter, as another process does.
func (l *lab) holdDead(m *yekbar.Message, holdsKey bool) {
	l.t.Helper()
	_, err := l.store.Hold(l.t.Context(), &yekbar.HeldMessage{
		Consumer: "inventory", MessageID: m.ID, Message: *m,
		State: yekbar.StateDead, Reason: yekbar.ReasonPermanent, Ordered: holdsKey,
	}, storage.AnyVersion)
	must.Succeed(l.t, err)
}

func TestSomeDeadLettersHoldNothing(t *testing.T) {
	for name, c := range map[string]struct {
		config worker.Config
		cause  func(*lab) // makes a dead letter of the key "a"
		reason string
		want   string
	}{
		"GoOn": {
			config: worker.Config{DeadKeys: worker.GoOn},
			cause:  func(l *lab) { publish(l.t, l.broker, &yekbar.Message{ID: "bad", OrderingKey: "a"}) },
			reason: yekbar.ReasonPermanent,
		},
		"Unordered": {
			config: worker.Config{Order: worker.Unordered, Concurrency: 1},
			cause:  func(l *lab) { publish(l.t, l.broker, &yekbar.Message{ID: "bad", OrderingKey: "a"}) },
			reason: yekbar.ReasonPermanent,
		},
		"from an earlier release, with a late copy": {
			cause: func(l *lab) {
				old := &yekbar.Message{ID: "old", OrderingKey: "a"}
				l.holdDead(old, false)
				publish(l.t, l.broker, old)
			},
			reason: yekbar.ReasonPermanent,
		},
		"a conflict": {
			cause: func(l *lab) {
				publish(l.t, l.broker,
					&yekbar.Message{ID: "twice", OrderingKey: "a", Payload: []byte("one")},
					&yekbar.Message{ID: "twice", OrderingKey: "a", Payload: []byte("two")})
			},
			reason: yekbar.ReasonConflict,
			want:   "twice ",
		},
		"beyond the window": {
			cause: func(l *lab) {
				publish(l.t, l.broker, &yekbar.Message{ID: "ancient", OrderingKey: "a"})
				for range 5 {
					must.Get(l.store.Watermark(l.t.Context(), "inventory", time.Minute))
					sleep(time.Minute)
				}
			},
			reason: yekbar.ReasonBeyond,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, withKeyAffinity)
				must.Succeed(t, l.store.Register(t.Context(), storage.Registration{Consumer: "inventory"}))
				c.cause(l)
				publish(t, l.broker, keyMessages("a", 3)...)

				l.start(failUntilRepaired("bad", yekbar.Permanent(errBadPrice), new(atomic.Bool)), yekbar.Config{}, c.config)
				runFor(time.Minute)
				l.expectKeyLog("a", c.want+"a-1 a-2 a-3")
				if held := heldMessages(t, l.store); len(held) != 1 || held[0].Reason != c.reason || held[0].Ordered {
					t.Errorf("held: %v; want one dead letter as %s, which holds no key", held, c.reason)
				}
			})
		})
	}
}

func TestMessagesOfOneKeyShareABatchByDefault(t *testing.T) {
	for _, change := range []func(*broker.Capabilities){nil, withKeyAffinity} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, change)
			l.changeDatabase = func(d *database) { d.commitTime.Store(int64(time.Millisecond)) }
			ms := keyMessages("a", 500)
			publish(t, l.broker, ms...)

			p := l.start(failUntilRepaired("", nil, new(atomic.Bool)), yekbar.Config{}, worker.Config{Batch: 50})
			runFor(time.Minute)
			l.expectKeyLog("a", strings.Join(ids(ms), " "))
			if n := p.db.attempts.Load(); n > 15 {
				t.Errorf("500 messages took %d transactions, want about 10", n)
			}
		})
	}
}

// The messages of a batch may follow a copy of a dead letter that the worker doesn't know yet.
func TestABatchStopsAtACopyOfADeadLetter(t *testing.T) {
	l := newLab(t, nil)
	a := keyMessages("a", 2)
	l.holdDead(a[0], true)

	consumer := must.Get(yekbar.NewConsumer("inventory", l.store, applyAll, yekbar.Config{}))
	results := consumer.ProcessInOrder(t.Context(), []*yekbar.Message{a[0], a[0], a[1]})
	if !errors.Is(results[2].Err, yekbar.ErrBehind) || l.effects("a-2") != 0 {
		t.Errorf("the message behind the dead letter has the result %+v, want ErrBehind", results[2])
	}
}

// A message that needs no handler is done even while earlier messages of its batch wait. That must
// not let the next message become a dead letter in front of them.
func TestADeadLetterOfABatchStaysBehindTheMessagesThatWait(t *testing.T) {
	a := keyMessages("a", 3)
	for name, needsNoHandler := range map[string]*yekbar.Message{
		"an ignored message": {Type: "tombstone", OrderingKey: "a"},
		"a duplicate":        a[0],
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, withKeyAffinity)
				var hasFailed atomic.Bool
				handle := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
					switch {
					case m.ID == "busy":
						sleep(time.Second) // so that the others share a batch
					case m.ID == "a-2" && !hasFailed.Swap(true):
						return yekbar.RetryAfter(errBadPrice, time.Minute)
					}
					return appendToKeyLog(tx, m)
				}
				isTombstone := func(m *yekbar.Message) bool { return m.Type == "tombstone" }
				l.start(handle, yekbar.Config{Ignore: isTombstone}, worker.Config{Concurrency: 1, Batch: 10})

				publish(t, l.broker, a[0])
				runFor(time.Second)
				publish(t, l.broker, &yekbar.Message{ID: "busy"})
				runFor(time.Millisecond)

				withoutID := &yekbar.Message{OrderingKey: "a", Payload: []byte("no ID")}
				publish(t, l.broker, a[1], a[2], needsNoHandler, withoutID)
				runFor(time.Hour)
				l.expectKeyLog("a", "a-1 a-2 a-3")
			})
		})
	}
}

func TestADeadLetterExpiresUnlessMessagesWaitBehindIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, withKeyAffinity)
		publish(t, l.broker, slices.Concat(keyMessages("alone", 1), keyMessages("first", 2))...)
		l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			if strings.HasSuffix(m.ID, "-1") {
				return yekbar.Permanent(errBadPrice)
			}
			return appendToKeyLog(tx, m)
		}, yekbar.Config{}, worker.Config{ExpireDead: time.Minute})
		runFor(2 * time.Hour)

		publish(t, l.broker, keyMessages("alone", 2)[1])
		runFor(time.Minute)
		l.expectKeyLog("alone", "alone-2")
		const want = "first-1 (dead, permanent, 1 attempts), first-2 (parked, behind-key, 0 attempts)"
		if held := heldMessages(t, l.store); held.String() != want {
			t.Errorf("held: %v; want %s", held, want)
		}
	})
}

// fewKeys returns ten messages for each of n keys, and the keys.
func fewKeys(n int) (ms []*yekbar.Message, keys []string) {
	var lists [][]*yekbar.Message
	for i := range n {
		keys = append(keys, fmt.Sprint("k", i))
		lists = append(lists, keyMessages(keys[i], 10))
	}
	return interleave(lists...), keys
}

func TestABrokenReleaseWithFourKeysPausesAndHeals(t *testing.T) {
	for name, failure := range map[string]error{
		"a permanent error": yekbar.Permanent(errBadPrice),
		"an ordinary error": errBadPrice,
		"a missing table":   missingTable("prices"),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, nil)
				ms, keys := fewKeys(4)
				publish(t, l.broker, ms...)

				broken := l.start(func(context.Context, *memstore.Tx, *yekbar.Message) error { return failure }, yekbar.Config{}, worker.Config{})
				runFor(30 * time.Minute)
				if n := broken.w.Stats().Pauses; n != 1 || broken.w.Health() == nil {
					t.Errorf("the consumer has paused %d times, and its health is %v; want one pause and a problem", n, broken.w.Health())
				}
				must.Succeed(t, broken.stop())

				l.start(failUntilRepaired("", nil, new(atomic.Bool)), yekbar.Config{}, worker.Config{})
				runFor(2 * time.Minute)
				for _, key := range keys {
					l.expectKeyLog(key, strings.Join(ids(keyMessages(key, 10)), " "))
				}
			})
		})
	}
}

func TestAFewBadMessagesWithLongLinesPauseNothing(t *testing.T) {
	for name, c := range map[string]struct {
		bad     int
		hasGood bool
		failure error
	}{
		"two keys die, and nothing else comes":    {2, false, yekbar.Permanent(errBadPrice)},
		"two keys fail, and nothing else comes":   {2, false, errBadPrice},
		"four keys die, and a fifth works":        {4, true, yekbar.Permanent(errBadPrice)},
		"four keys go on failing after a success": {4, true, errBadPrice},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, withKeyAffinity)
				for i := range c.bad {
					publish(t, l.broker, keyMessages(fmt.Sprint("bad", i), 30)...)
				}
				if c.hasGood {
					publish(t, l.broker, keyMessages("good", 1)...)
				}

				p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
					if m.OrderingKey != "good" {
						return c.failure
					}
					sleep(100 * time.Millisecond)
					return apply(tx, m)
				}, yekbar.Config{}, worker.Config{})
				runFor(30 * time.Minute)

				if s := p.w.Stats(); s.Pauses != 0 || s.SetAside != int64(c.bad) || p.w.Health() != nil {
					t.Errorf("got %+v and the health %v; want no pause, and %d dead letters", s, p.w.Health(), c.bad)
				}
			})
		})
	}
}
