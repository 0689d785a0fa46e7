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
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// limitedLab returns a lab whose broker gives a message up after limit deliveries. If hide
// is true, its workers don't know that.
func limitedLab(t *testing.T, limit int, hide bool, change ...func(*broker.Capabilities)) *lab {
	l := newLab(t, func(c *broker.Capabilities) {
		c.MaxAttempts = limit
		for _, f := range change {
			f(c)
		}
	})
	l.hideLimit = hide
	return l
}

// useUp uses up n deliveries of all messages.
func (l *lab) useUp(n int) {
	for range n {
		s := l.broker.Source(topic)
		_, err := s.Receive(l.t.Context(), 1000)
		if err = errors.Join(err, s.Close(l.t.Context())); err != nil {
			l.t.Fatal(err)
		}
	}
}

// crashLoop starts up to 25 processes, each as soon as the leases of the one before have
// ended. A message for which crashes returns true kills its process at once.
func (l *lab) crashLoop(crashes func(*yekbar.Message) bool, wc worker.Config) {
	for n := 0; n < 25; n++ {
		var p *process
		ready, died := make(chan struct{}), make(chan struct{})
		p = l.start(func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			<-ready
			if crashes(m) && !p.killed.Swap(true) {
				p.kill()
				close(died)
			}
			return applyInOrder(ctx, tx, m)
		}, yekbar.Config{}, wc)
		p.db.holdAnswerTime.Store(int64(30 * time.Millisecond)) // 32 messages take longer than the handlers wait at the start
		close(ready)
		select {
		case <-died:
		case <-time.After(10 * time.Minute):
			p.kill()
			n = 25 // nothing is left that crashes
		}
		runFor(time.Minute) // the parked messages that it took are due again too
	}
}

func applyInOrder(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
	return errors.Join(apply(tx, m), appendToKeyLog(tx, m))
}

// finish runs a good release. It returns the messages that are dead, and an error unless all
// others took effect once.
func (l *lab) finish(ms []*yekbar.Message, wc worker.Config) (dead []string, err error) {
	p := l.start(applyInOrder, yekbar.Config{}, wc)
	runFor(10 * time.Minute)
	for _, h := range heldMessages(l.t, l.store) {
		if h.State == yekbar.StateDead {
			dead = append(dead, h.MessageID)
		}
	}
	living := slices.DeleteFunc(ids(ms), func(id string) bool { return slices.Contains(dead, id) })
	return dead, errors.Join(p.stop(), l.appliedOnce(living...))
}

func anyMessage(*yekbar.Message) bool { return true }

// TestACrashLoopLosesNothing has brokers with a delivery limit. The twin's worker doesn't
// know the limit.
func TestACrashLoopLosesNothing(t *testing.T) {
	var gs []guarantee
	for _, c := range []struct {
		limit  int
		counts bool
	}{{2, true}, {5, true}, {21, true}, {21, false}} {
		counts := func(caps *broker.Capabilities) { caps.Counts = c.counts }
		gs = append(gs, guarantee{fmt.Sprintf("a release that crashes at any message, %+v", c), func(t *testing.T, twin bool) error {
			l, ms := limitedLab(t, c.limit, twin, counts), messages(100)
			publish(t, l.broker, ms...)
			l.crashLoop(anyMessage, worker.Config{})
			_, err := l.finish(ms, worker.Config{})
			return err
		}})
	}
	prove(t, append(gs, guarantee{"ten messages crash, and the others keep the order of their keys, in batches", func(t *testing.T, twin bool) error {
		l, ms := limitedLab(t, 5, twin, withKeyAffinity), interleave(keyMessages("A", 50), keyMessages("B", 50))
		publish(t, l.broker, ms...)
		wc := worker.Config{Batch: 4, DeadKeys: worker.GoOn}
		l.crashLoop(func(m *yekbar.Message) bool { return strings.HasSuffix(m.ID, "5") }, wc)
		dead, err := l.finish(ms, wc)
		if len(dead) == 0 || slices.ContainsFunc(dead, func(id string) bool { return !strings.HasSuffix(id, "5") }) {
			return fmt.Errorf("%q are dead, want only messages that crash", dead)
		}
		for _, key := range []string{"A", "B"} {
			want := slices.DeleteFunc(ids(keyMessages(key, 50)), func(id string) bool { return slices.Contains(dead, id) })
			if got := l.keyLog(key); got != strings.Join(want, " ") {
				return fmt.Errorf("key %s was applied as %s", key, got)
			}
		}
		return err
	}}))
}

// TestMessagesNearTheDeliveryLimit has messages at their last delivery, unless a case says
// otherwise. The twin's worker doesn't know the limit.
func TestMessagesNearTheDeliveryLimit(t *testing.T) {
	// stored kills p after d, and checks that the database has the messages by then.
	stored := func(l *lab, p *process, d time.Duration, want ...string) error {
		runFor(d)
		p.kill()
		runFor(5 * time.Minute)
		var got []string
		for _, h := range heldMessages(l.t, l.store) {
			got = append(got, fmt.Sprintf("%s %s %d", h.Message.Payload, h.Reason, h.Attempts))
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("the database holds %q, want %q", got, want)
		}
		return nil
	}
	named := func(name, key string) *yekbar.Message {
		return &yekbar.Message{ID: name, OrderingKey: key, Payload: []byte(name)}
	}
	prove(t, []guarantee{
		{"they are stored from half of the limit on, and not before", func(t *testing.T, twin bool) error {
			l := limitedLab(t, 20, twin)
			publish(t, l.broker, named("tenth", ""))
			l.useUp(1)
			publish(t, l.broker, named("ninth", ""))
			l.useUp(8)
			return stored(l, l.start(untilCancelled, yekbar.Config{}, worker.Config{}), time.Second, "tenth near-limit 0")
		}},
		{"they are stored while all handlers are stuck", func(t *testing.T, twin bool) error {
			l := limitedLab(t, 2, twin)
			publish(t, l.broker, named("late", ""))
			other := l.broker.Source(topic)
			if _, err := other.Receive(t.Context(), 1); err != nil {
				return err
			}
			publish(t, l.broker, named("stuck", ""))
			p := l.start(func(context.Context, *memstore.Tx, *yekbar.Message) error {
				sleep(time.Minute)
				return nil
			}, yekbar.Config{}, worker.Config{Concurrency: 1})
			runFor(time.Second)
			return errors.Join(other.Close(t.Context()), stored(l, p, time.Millisecond, "late near-limit 0"))
		}},
		{"an earlier message of the key is stored first, although it is far from the limit", func(t *testing.T, twin bool) error {
			l := limitedLab(t, 2, twin, withKeyAffinity)
			publish(t, l.broker, named("second", "A"))
			other := l.broker.Source(topic)
			if _, err := other.Receive(t.Context(), 1); err != nil {
				return err
			}
			publish(t, l.broker, named("first", "A"))
			p := l.start(untilCancelled, yekbar.Config{}, worker.Config{})
			synctest.Wait()
			return errors.Join(other.Close(t.Context()), stored(l, p, time.Millisecond, "first near-limit 0", "second near-limit 0"))
		}},
		{"duplicates, conflicts and messages without an ID are settled before a handler begins", func(t *testing.T, twin bool) error {
			l := limitedLab(t, 2, twin)
			publish(t, l.broker, named("applied", ""))
			if err := l.runBriefly(yekbar.Config{}, worker.Config{}); err != nil {
				return err
			}
			publish(t, l.broker, named("new", ""), named("applied", ""), &yekbar.Message{ID: "applied", Payload: []byte("other")}, withoutID("nameless"))
			l.broker.PublishRaw(topic, []byte("{bad"))
			l.useUp(1)
			p := l.start(untilCancelled, yekbar.Config{}, worker.Config{})
			return errors.Join(stored(l, p, time.Second, "new near-limit 0", "other conflict 1", "nameless identity 1", " undecodable 2"), l.appliedOnce("applied"))
		}},
		{"a copy in flight delays the others only for a moment", func(t *testing.T, twin bool) error {
			l := limitedLab(t, 2, twin)
			publish(t, l.broker, named("flying", ""), named("next", ""))
			l.useUp(1)
			slow, err := yekbar.NewConsumer("inventory", l.store, untilCancelled, yekbar.Config{Timeout: time.Minute})
			if err != nil {
				return err
			}
			go func() { _, _ = slow.Process(t.Context(), named("flying", "")) }() // it times out
			synctest.Wait()
			return stored(l, l.start(untilCancelled, yekbar.Config{}, worker.Config{}), 2*time.Second, "next near-limit 0")
		}},
		{"a worker that is stopping stores them", func(t *testing.T, twin bool) error {
			l := limitedLab(t, 2, twin)
			publish(t, l.broker, named("a", ""), named("b", ""), named("c", ""))
			l.useUp(1)
			l.changeDatabase = func(d *database) { d.holdAnswerTime.Store(int64(100 * time.Millisecond)) }
			p := l.start(untilCancelled, yekbar.Config{}, worker.Config{})
			synctest.Wait()
			return errors.Join(p.stop(), stored(l, p, 0, "a near-limit 0", "b near-limit 0", "c near-limit 0"))
		}},
		{"a long outage of the database, while leases end again and again", func(t *testing.T, twin bool) error {
			l, ms := limitedLab(t, 5, twin, func(c *broker.Capabilities) { c.Extendable, c.KeyAffinity = false, true }), messages(100)
			p, q := l.start(applyAll, yekbar.Config{}, worker.Config{}), l.start(applyAll, yekbar.Config{}, worker.Config{})
			runFor(time.Second)
			for _, down := range []bool{true, false} {
				p.db.down.Store(down)
				q.db.down.Store(down)
				if down {
					publish(t, l.broker, ms...)
				}
				runFor(2 * time.Hour)
			}
			return errors.Join(p.stop(), q.stop(), l.appliedOnce(ids(ms)...))
		}},
	})
}

// TestAMessageThatCannotBeParkedStillRuns has a database that refuses to store a message
// near the delivery limit.
func TestAMessageThatCannotBeParkedStillRuns(t *testing.T) {
	for _, refusal := range []error{yekbar.ErrTooLarge, errors.New("permission denied")} {
		synctest.Test(t, func(t *testing.T) {
			l := limitedLab(t, 2, false)
			l.changeDatabase = func(d *database) { d.refuseHold = func(*yekbar.HeldMessage) error { return refusal } }
			publish(t, l.broker, messages(1)...)
			l.useUp(1)
			if err := errors.Join(l.runBriefly(yekbar.Config{}, worker.Config{}), l.appliedOnce("m-1")); err != nil {
				t.Errorf("after %q: %v", refusal, err)
			}
		})
	}
}

// TestWhatADeliveryLimitCanStillLose shows the losses of which the worker warns at its start.
func TestWhatADeliveryLimitCanStillLose(t *testing.T) {
	for name, test := range map[string]struct {
		wc      worker.Config
		refusal error
		warning string
	}{
		"a message that is too large for the database": {refusal: yekbar.ErrTooLarge, warning: "too large for the database"},
		"processes that die before they store it":      {refusal: errKilled, warning: "ends before it is stored"},
		"strict order": {wc: worker.Config{Order: worker.Strict, SingleProcess: true, MaxAttempts: 2}, warning: "a crash loop loses messages"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := limitedLab(t, 3, false)
				l.changeDatabase = func(d *database) {
					d.refuseHold = func(*yekbar.HeldMessage) error {
						if errors.Is(test.refusal, errKilled) {
							d.killed.Store(true)
						}
						return test.refusal
					}
				}
				publish(t, l.broker, messages(1)...)
				var log strings.Builder
				test.wc.Logger = logTo(&log)
				l.crashLoop(anyMessage, test.wc)
				if c, held := l.broker.Counts(topic), heldMessages(t, l.store); c.Exhausted != 1 || len(held) > 0 {
					t.Errorf("the broker's counts are %+v, and the database holds %v; want the message lost", c, held)
				}
				for _, want := range []string{test.warning, "Remove the limit", "neither applied nor stored"} {
					if !strings.Contains(log.String(), want) {
						t.Errorf("the log lacks %q:\n%.2000s", want, &log)
					}
				}
			})
		})
	}
}

var errKilled = errors.New("killed")

// An examinedSource has risks.
type examinedSource struct {
	broker.Source
	hangs bool
}

func (examinedSource) Unwrap() any { return nil }

func (s examinedSource) Risks(ctx context.Context) ([]broker.Risk, error) {
	if s.hangs {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return []broker.Risk{{Text: "it forgets", Mend: "remind it"}}, nil
}

func TestTheBrokersRisksAreLoggedAtTheStart(t *testing.T) {
	for hangs, want := range map[bool]string{false: `risk="it forgets" repair="remind it"`, true: "could not be checked"} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			var handled atomic.Int64
			consumer, err := yekbar.NewConsumer("inventory", memtest.New(), func(context.Context, *memstore.Tx, *yekbar.Message) error {
				handled.Add(1)
				return nil
			}, yekbar.Config{})
			if err != nil {
				t.Fatal(err)
			}
			_, stop := startWorker(t, examinedSource{newBroker(t, messages(1)...).Source(topic), hangs}, consumer, worker.Config{Logger: logTo(&log)})
			runFor(6 * time.Second)
			if err := stop(); err != nil || handled.Load() != 1 || !strings.Contains(log.String(), want) {
				t.Errorf("Run returned %v after %d messages; want nil, one message, and %q in the log:\n%s", err, handled.Load(), want, &log)
			}
		})
	}
}

func TestNewRefusesADeliveryLimitThatItCannotGuard(t *testing.T) {
	strict := worker.Config{Order: worker.Strict, SingleProcess: true}
	for limit, wc := range map[int]worker.Config{1: {}, 10: strict} {
		if _, err := limitedLab(t, limit, false).open(doNothing, yekbar.Config{}, wc); err == nil || !strings.Contains(err.Error(), "the broker's limit") {
			t.Errorf("with a limit of %d and %+v, New returned %v, want an error about the limit", limit, wc, err)
		}
	}
}

// A bufferingSource takes all messages from the broker at once, as some adapters do, and
// returns one every 1.4 s.
type bufferingSource struct {
	broker.Source
	buffer []broker.Delivery
}

func (*bufferingSource) Unwrap() any { return nil }

func (s *bufferingSource) Receive(ctx context.Context, _ int) (ds []broker.Delivery, err error) {
	if len(s.buffer) == 0 {
		if s.buffer, err = s.Source.Receive(ctx, 1000); err != nil {
			return nil, err
		}
	}
	sleep(1400 * time.Millisecond)
	ds, s.buffer = s.buffer[:1], s.buffer[1:]
	return ds, nil
}

// TestNoHandlerBeginsBeforeTheAdaptersBufferIsStored has a parked message that is due at the
// start, and may kill the process. The database is fast or slow.
func TestNoHandlerBeginsBeforeTheAdaptersBufferIsStored(t *testing.T) {
	for _, hold := range []time.Duration{0, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			l := limitedLab(t, 2, false)
			publish(t, l.broker, messages(8)...)
			l.useUp(1)
			_, err := l.store.Hold(t.Context(), &yekbar.HeldMessage{Consumer: "inventory", MessageID: "due", State: yekbar.StateParked, Message: yekbar.Message{ID: "due"}}, storage.AnyVersion)
			if err != nil {
				t.Fatal(err)
			}
			db := &database{Store: l.store, killed: new(atomic.Bool)}
			db.holdAnswerTime.Store(int64(hold))
			consumer, err := yekbar.NewConsumer("inventory", db, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				if c := l.broker.Counts(topic); c.Acked != 8 {
					t.Errorf("the handler of %s begins while the broker's counts are %+v", m.ID, c)
				}
				sleep(time.Millisecond)
				return apply(tx, m)
			}, yekbar.Config{})
			if err != nil {
				t.Fatal(err)
			}
			_, stop := startWorker(t, &bufferingSource{Source: l.broker.Source(topic)}, consumer, worker.Config{})
			runFor(2 * time.Minute)
			if err := errors.Join(stop(), l.appliedOnce(append(ids(messages(8)), "due")...)); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestATrickleOfRedeliveriesStarvesNoHandler has one message near the limit each second, as
// when another worker loses its leases again and again.
func TestATrickleOfRedeliveriesStarvesNoHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, ms := limitedLab(t, 4, false), messages(120)
		publish(t, l.broker, ms...)
		other := l.broker.Source(topic)
		ds, err := other.Receive(t.Context(), len(ms))
		if err != nil {
			t.Fatal(err)
		}
		for i, d := range ds {
			if err := d.Nack(t.Context(), time.Duration(i)*time.Second); err != nil {
				t.Fatal(err)
			}
		}
		p := l.start(applyAll, yekbar.Config{}, worker.Config{})
		runFor(100 * time.Second)
		if n := p.w.Stats().Applied; n < 90 {
			t.Errorf("%d of 100 messages are applied while the trickle goes on, want all but the last few", n)
		}
		runFor(time.Minute)
		if err := errors.Join(p.stop(), l.appliedOnce(ids(ms)...), other.Close(t.Context())); err != nil {
			t.Error(err)
		}
	})
}
