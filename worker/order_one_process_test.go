package worker_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// These tests have the default settings, and a broker that would share a key among processes.

func TestOneProcessKeepsTheOrderOfEachKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		for i := range 50 {
			publish(t, l.broker, keyMessages(fmt.Sprint("product", i), 4)...)
		}

		// The first price of a product is the slowest, and the second fails once.
		var failed sync.Map
		var log callLog
		p := l.start(func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error {
			if strings.HasSuffix(m.ID, "-1") {
				sleep(10 * time.Millisecond)
			}
			if _, again := failed.LoadOrStore(m.ID, true); !again && strings.HasSuffix(m.ID, "0-2") {
				return errBadPrice
			}
			log.add(m)
			return nil
		}, yekbar.Config{}, worker.Config{})
		runFor(time.Minute)

		for i := range 50 {
			must.Succeed(t, checkOrder(&log, fmt.Sprint("product", i), 4))
		}
		if warnings := p.w.Warnings(); len(warnings) > 0 {
			t.Errorf("the only process warns: %q", warnings)
		}
	})
}

func TestSlowHandlersHoldNoMoreMessagesForTheirKeys(t *testing.T) {
	const most = 32 // the default of Config.Prefetch
	for _, takes := range []time.Duration{500 * time.Millisecond, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, nil)
			var lists [][]*yekbar.Message
			for i := range 8 {
				lists = append(lists, keyMessages(fmt.Sprint("k", i), 100))
			}
			publish(t, l.broker, interleave(lists...)...)

			p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				sleep(takes)
				return apply(tx, m)
			}, yekbar.Config{}, worker.Config{})

			for range 20 {
				runFor(takes + time.Millisecond)
				if s := p.w.Stats(); s.Received-s.Acked > most {
					t.Fatalf("with handlers of %v, the worker holds %d messages, want at most %d", takes, s.Received-s.Acked, most)
				}
			}
			if n := p.w.Stats().Applied; n < 8*19 {
				t.Errorf("with handlers of %v, %d messages were applied; want all eight keys to run together", takes, n)
			}
		})
	}
}

func TestTheLineOfAFailingMessageLetsOtherKeysIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		publish(t, l.broker, slices.Concat(keyMessages("a", 100), keyMessages("b", 1))...)
		l.start(failUntilRepaired("a-1", errBadPrice, new(atomic.Bool)), yekbar.Config{}, worker.Config{})
		runFor(2 * time.Second)
		l.expectKeyLog("a", "")
		l.expectKeyLog("b", "b-1")
	})
}

func TestTheLineOfAMessageThatCannotBeParkedLetsOtherKeysIn(t *testing.T) {
	for _, why := range []string{"too large", "no ID"} {
		t.Run(why, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, nil)
				var repaired atomic.Bool
				var config yekbar.Config
				if why == "no ID" {
					config.ID = func(m *yekbar.Message) (source, id string, err error) {
						if m.ID == "a-1" && !repaired.Load() {
							return "", "", yekbar.RetryAfter(errBadPrice, time.Second)
						}
						return "", m.ID, nil
					}
				} else {
					l.changeDatabase = func(d *database) {
						d.refuseHold = func(*yekbar.HeldMessage) error { return yekbar.ErrTooLarge }
					}
				}

				line := keyMessages("a", 100)
				publish(t, l.broker, slices.Concat(line, keyMessages("b", 1))...)
				l.start(failUntilRepaired("a-1", errBadPrice, &repaired), config, worker.Config{})
				runFor(5 * time.Second)
				l.expectKeyLog("a", "")
				l.expectKeyLog("b", "b-1")

				repaired.Store(true)
				runFor(2 * time.Minute)
				l.expectKeyLog("a", strings.Join(ids(line), " "))
			})
		})
	}
}

func TestTheOnlyProcessKeepsItsKeysInAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		p := l.start(failUntilRepaired("", nil, new(atomic.Bool)), yekbar.Config{}, worker.Config{})
		runFor(time.Second)

		p.db.down.Store(true)
		ms := keyMessages("a", 50)
		publish(t, l.broker, ms...)
		runFor(5 * time.Minute)
		p.db.down.Store(false)
		runFor(time.Minute)

		l.expectKeyLog("a", strings.Join(ids(ms), " "))
		if n := p.w.Stats().GivenBack; n != 0 {
			t.Errorf("%d messages went back to the broker, which may deliver them in any order", n)
		}
	})
}

// A nackLog is a source that notes the order in which the broker gets deliveries back. The earlier
// a message came, the longer its Nack is on its way.
type nackLog struct {
	broker.Source
	callLog
	received int
}

func (s *nackLog) Unwrap() any { return s.Source }

func (s *nackLog) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := s.Source.Receive(ctx, limit)
	sleep(time.Microsecond) // the worker sees the end of a lease before the redelivery
	for i, d := range ds {
		s.received++
		ds[i] = &slowNack{d, s, 10 * time.Millisecond / time.Duration(s.received)}
	}
	return ds, err
}

type slowNack struct {
	broker.Delivery
	log   *nackLog
	takes time.Duration
}

func (d *slowNack) Nack(ctx context.Context, delay time.Duration) error {
	sleep(d.takes)
	d.log.add(must.Get(d.Message()))
	return d.Delivery.Nack(ctx, delay)
}

func TestAStoppingWorkerGivesAKeyBackInItsOrder(t *testing.T) {
	for name, ms := range map[string][]*yekbar.Message{
		"its first message runs":  keyMessages("a", 10),
		"its first message waits": slices.Concat(keyMessages("b", 1), keyMessages("a", 10)),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				source := &nackLog{Source: newBroker(t, ms...).Source(topic)}
				consumer := must.Get(yekbar.NewConsumer("inventory", memtest.New(), untilCancelled, yekbar.Config{}))
				_, stop := startWorker(t, source, consumer, worker.Config{Concurrency: 1, Prefetch: 20, Grace: time.Second})
				runFor(time.Second)
				_ = stop() // it reports the handler that was cut off

				must.Succeed(t, checkOrder(&source.callLog, "a", 10))
			})
		})
	}
}

// If each Nack waited for the one before it, a new message of the key could come in between.
func TestARunningWorkerGivesAKeyBackAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caps := membroker.Typical()
		caps.Extendable = false
		b := membroker.New(membroker.Config{Capabilities: caps})

		// a-1 begins after b-1, and its lease ends while it runs.
		leaseEnds := time.Now().Add(caps.Lease)
		var log callLog
		handle := func(ctx context.Context, _ *memstore.Tx, m *yekbar.Message) error {
			if time.Now().Before(leaseEnds) && !wait.For(ctx, caps.Lease*2/3) {
				return ctx.Err()
			}
			log.add(m)
			return nil
		}
		consumer := must.Get(yekbar.NewConsumer("inventory", memtest.New(), handle, yekbar.Config{Timeout: caps.Lease - time.Second}))

		ms := keyMessages("a", 6)
		publish(t, b, keyMessages("b", 1)[0], ms[0])
		w, stop := startWorker(t, &nackLog{Source: b.Source(topic)}, consumer, worker.Config{Concurrency: 1, Prefetch: 20})
		runFor(caps.Lease / 2)
		publish(t, b, ms[1:5]...)

		// The slowest Nack takes less than 4 ms, and all four together take more than 9 ms.
		runFor(time.Until(leaseEnds) + 5*time.Millisecond)
		publish(t, b, ms[5])
		runFor(time.Second)
		must.Succeed(t, stop())

		if n := w.Stats().GivenBack; n != 4 {
			t.Errorf("%d messages went back to the broker, want the 4 behind a-1", n)
		}
		if got := log.ofKey("a"); !strings.HasSuffix(got, "a-6") {
			t.Errorf("the messages were handled as %q, want a-6 last", got)
		}
	})
}

// The batches of one key can't overlap, so they must be long to keep the rate of a hot row.
func TestAdaptiveBatchesOfOneKeyAreLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		l.changeDatabase = func(d *database) { d.commitTime.Store(int64(time.Millisecond)) }
		publish(t, l.broker, keyMessages("a", 4000)...)

		var log callLog
		p := l.start(func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error {
			log.add(m)
			return nil
		}, yekbar.Config{}, worker.Config{Batch: worker.Adaptive})
		runFor(10 * time.Second)

		must.Succeed(t, checkOrder(&log, "a", 4000))
		if n := p.db.attempts.Load(); n > 30 {
			t.Errorf("4,000 messages took %d transactions, want far fewer than 40", n)
		}
	})
}

func TestABatchHandlerGetsAtMost100MessagesOfOneKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var largest atomic.Int64
		db := &database{Store: memtest.New(), killed: new(atomic.Bool)}
		db.commitTime.Store(int64(time.Millisecond))
		consumer := must.Get(yekbar.NewBatchConsumer("inventory", db, func(_ context.Context, _ *memstore.Tx, ms []*yekbar.Message) error {
			largest.Store(max(largest.Load(), int64(len(ms))))
			return nil
		}, yekbar.Config{}))

		_, stop := startWorker(t, newBroker(t, keyMessages("a", 2000)...).Source(topic), consumer, worker.Config{Batch: worker.Adaptive})
		runFor(10 * time.Second)
		must.Succeed(t, stop())
		if n := largest.Load(); n != 100 {
			t.Errorf("the largest batch has %d messages, want 100", n)
		}
	})
}
