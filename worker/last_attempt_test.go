package worker_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

var errNoProduct = errors.New("no such product")

// An answerLog has the answers of yekbar.AttemptOf, by message ID.
type answerLog struct {
	mu   sync.Mutex
	byID map[string][]string
}

// ask calls yekbar.AttemptOf, and notes the answer, such as "2" or "3 (last)".
func (l *answerLog) ask(ctx context.Context, m *yekbar.Message) (last bool) {
	number, last := yekbar.AttemptOf(ctx, m)
	answer := fmt.Sprint(number)
	if last {
		answer += " (last)"
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byID == nil {
		l.byID = map[string][]string{}
	}
	l.byID[m.ID] = append(l.byID[m.ID], answer)
	return last
}

// fail is a handler that asks, and then fails.
func (l *answerLog) fail(ctx context.Context, _ *memstore.Tx, m *yekbar.Message) error {
	l.ask(ctx, m)
	return errNoProduct
}

// refuse is a handler that fails until its last attempt.
func (l *answerLog) refuse(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
	if l.ask(ctx, m) {
		return apply(tx, m)
	}
	return errNoProduct
}

func (l *answerLog) of(id string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.byID[id], ", ")
}

func (l *answerLog) want(t *testing.T, id, want string) {
	t.Helper()
	if got := l.of(id); got != want {
		t.Errorf("the handler of %s was told the attempts %q, want %q", id, got, want)
	}
}

func wantHeld(t *testing.T, s storage.Backend, want string) {
	t.Helper()
	if got := heldMessages(t, s).String(); got != want {
		t.Errorf("the store holds %s, want %s", got, want)
	}
}

// threeAttempts has waits of 2 to 4 s, which a message spends in its worker.
func threeAttempts() worker.Config {
	return worker.Config{MaxAttempts: 3, Backoff: yekbar.Backoff{Min: 4 * time.Second, Max: 4 * time.Second}}
}

func TestTheLastAttemptIsTheOneWhoseFailureKills(t *testing.T) {
	for name, change := range map[string]func(*worker.Config){
		"in the worker": func(*worker.Config) {},
		"parked":        func(c *worker.Config) { c.ParkAfter = time.Millisecond },
		"strict":        func(c *worker.Config) { c.Order, c.SingleProcess = worker.Strict, true },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, nil)
				publish(t, l.broker, messages(1)...)
				config := threeAttempts()
				change(&config)

				var answers answerLog
				l.start(answers.fail, yekbar.Config{}, config)
				runFor(time.Minute)
				answers.want(t, "m-1", "1, 2, 3 (last)")
				wantHeld(t, l.store, "m-1 (dead, attempts, 3 attempts)")

				must.Get(0, l.store.Replay(t.Context(), "inventory", "m-1", storage.AnyVersion, nil, operator))
				runFor(time.Minute)
				answers.want(t, "m-1", "1, 2, 3 (last), 1, 2, 3 (last)")
			})
		})
	}
}

func TestAnotherProcessContinuesTheCountOfAttempts(t *testing.T) {
	for _, brokerCounts := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, func(c *broker.Capabilities) { c.Counts = brokerCounts })
			publish(t, l.broker, messages(1)...)

			// Each process makes one attempt.
			var answers answerLog
			for range 3 {
				// The handler may run before start returns, so the answers are read first.
				before := answers.of("m-1")
				p := l.start(answers.refuse, yekbar.Config{}, threeAttempts())
				runUntil(t, 100*time.Millisecond, "the next attempt", func() bool { return answers.of("m-1") != before })

				// A stop before the failure is recorded would not count as an attempt.
				synctest.Wait()
				must.Get(0, p.stop())
			}

			answers.want(t, "m-1", "1, 2, 3 (last)")
			if err := l.appliedOnce("m-1"); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestAFailureThatDoesNotCountLeavesTheAttempt(t *testing.T) {
	for name, uncounted := range map[string]error{
		"an outage":       yekbar.ErrUnavailable,
		"a missing table": missingTable("stock"),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, nil)
				publish(t, l.broker, messages(1)...)

				// Every second call meets the fault.
				var answers answerLog
				var calls atomic.Int64
				l.start(func(ctx context.Context, _ *memstore.Tx, m *yekbar.Message) error {
					answers.ask(ctx, m)
					if calls.Add(1)%2 == 1 {
						return uncounted
					}
					return errNoProduct
				}, yekbar.Config{Retry: yekbar.Backoff{Tries: 1}}, threeAttempts())

				runFor(10 * time.Minute)
				answers.want(t, "m-1", "1, 1, 2, 2, 3 (last), 3 (last)")
				wantHeld(t, l.store, "m-1 (dead, attempts, 3 attempts)")
			})
		})
	}
}

// A deadlockingStore doesn't record the first failure.
type deadlockingStore struct {
	*memtest.Store
	deadlocked atomic.Bool
}

func (s *deadlockingStore) AddFailure(ctx context.Context, consumer, id, failure string) (storage.Attempts, error) {
	if !s.deadlocked.Swap(true) {
		return storage.Attempts{}, yekbar.ErrTransient
	}
	return s.Store.AddFailure(ctx, consumer, id, failure)
}

func TestAFailureThatWasNotRecordedCountsTowardsTheLastAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &deadlockingStore{Store: memtest.New()}
		var answers answerLog
		consumer := must.Get(yekbar.NewConsumer("inventory", store, answers.fail, yekbar.Config{}))
		config := threeAttempts()
		config.MaxAttempts = 2

		_, stop := startWorker(t, newBroker(t, messages(1)...).Source(topic), consumer, config)
		runFor(time.Minute)
		must.Get(0, stop())

		answers.want(t, "m-1", "1, 2 (last)")
		wantHeld(t, store, "m-1 (dead, attempts, 2 attempts)")
	})
}

func TestNoAttemptIsTheLastInASelfPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		publish(t, l.broker, messages(2)...)

		var answers answerLog
		l.start(func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			if m.ID == "good" {
				return apply(tx, m)
			}
			return answers.fail(ctx, tx, m)
		}, yekbar.Config{}, worker.Config{MaxAttempts: 1, FailureLimit: 2, Concurrency: 1})

		// The failure of m-2 begins the pause, so not even its first attempt is the last.
		runFor(10 * time.Minute)
		if got := answers.of("m-2"); !strings.HasPrefix(got, "1, 1, 1") || strings.Contains(got, "last") {
			t.Errorf("in the pause the handler was told the attempts %q, want always 1, and never the last", got)
		}

		must.Get(0, l.store.Discard(t.Context(), "inventory", "m-1", storage.AnyVersion, operator))
		publish(t, l.broker, &yekbar.Message{ID: "good"})
		runFor(10 * time.Minute)
		if got := answers.of("m-2"); !strings.HasSuffix(got, "1, 1 (last)") {
			t.Errorf("the handler was told the attempts %q, want a last one after the pause", got)
		}
		wantHeld(t, l.store, "m-2 (dead, attempts, 1 attempts)")
	})
}

// A producer's copy is a first delivery. So is a redelivery by a broker that has lost its counts.
func TestAHandlerThatWasToldOfAnotherAttemptGetsIt(t *testing.T) {
	failTwiceBefore := func(t *testing.T) *lab {
		l := newLab(t, nil)
		for range 2 {
			must.Get(l.store.AddFailure(t.Context(), "inventory", "m-1", "in another process"))
		}
		publish(t, l.broker, messages(1)...)
		return l
	}

	synctest.Test(t, func(t *testing.T) {
		l := failTwiceBefore(t)
		var answers answerLog

		// The promise outlasts the process that has made it.
		p := l.start(answers.fail, yekbar.Config{}, threeAttempts())
		runFor(time.Second)
		answers.want(t, "m-1", "1")
		must.Get(0, p.stop())

		l.start(answers.fail, yekbar.Config{}, threeAttempts())
		runFor(time.Minute)
		answers.want(t, "m-1", "1, 4 (last)")
		wantHeld(t, l.store, "m-1 (dead, attempts, 4 attempts)")
	})

	// A handler that doesn't ask gets no further attempt.
	synctest.Test(t, func(t *testing.T) {
		l := failTwiceBefore(t)
		l.start(func(context.Context, *memstore.Tx, *yekbar.Message) error { return errNoProduct }, yekbar.Config{}, threeAttempts())
		runFor(time.Minute)
		wantHeld(t, l.store, "m-1 (dead, attempts, 3 attempts)")
	})
}

func TestEachMessageOfABatchHasItsOwnAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memtest.New()
		var answers answerLog
		var sharedBatch atomic.Bool

		// The slow message keeps the only handler busy, until the retry of m-1 and a new message wait.
		consumer := must.Get(yekbar.NewBatchConsumer("inventory", store, func(ctx context.Context, _ *memstore.Tx, ms []*yekbar.Message) error {
			for _, m := range ms {
				answers.ask(ctx, m)
			}
			switch {
			case len(ms) > 1:
				sharedBatch.Store(true)
			case ms[0].ID == "slow":
				sleep(8 * time.Second)
			case ms[0].ID == "m-1":
				return errNoProduct
			}
			return nil
		}, yekbar.Config{}))

		b := newBroker(t, messages(1)...)
		config := threeAttempts()
		config.MaxAttempts = 2
		config.Concurrency = 1
		config.Batch = 10
		_, stop := startWorker(t, b.Source(topic), consumer, config)
		for _, id := range []string{"slow", "new"} {
			runFor(500 * time.Millisecond)
			publish(t, b, &yekbar.Message{ID: id})
		}
		runFor(time.Minute)
		must.Get(0, stop())

		if !sharedBatch.Load() {
			t.Fatal("the messages shared no batch")
		}
		answers.want(t, "m-1", "1, 2 (last)")
		answers.want(t, "new", "1")
	})
}

// A countingStore counts the worker's requests about attempts.
type countingStore struct {
	*memtest.Store
	requests atomic.Int64
}

func (s *countingStore) CountFailures(ctx context.Context, consumer, id string) (int, error) {
	s.requests.Add(1)
	return s.Store.CountFailures(ctx, consumer, id)
}

func (s *countingStore) Start(ctx context.Context, consumer, id string, within time.Duration) (storage.Attempts, error) {
	s.requests.Add(1)
	return s.Store.Start(ctx, consumer, id, within)
}

func (s *countingStore) ClearAttempts(ctx context.Context, consumer, id string) error {
	s.requests.Add(1)
	return s.Store.ClearAttempts(ctx, consumer, id)
}

func TestTheAttemptOfAFirstDeliveryCostsNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &countingStore{Store: memtest.New()}
		var answers answerLog
		consumer := must.Get(yekbar.NewConsumer("inventory", store, answers.refuse, yekbar.Config{}))
		b := newBroker(t)
		_, stop := startWorker(t, b.Source(topic), consumer, worker.Config{MaxAttempts: 1})
		runFor(time.Second)

		atStart := store.requests.Load()
		publish(t, b, messages(10)...)
		runFor(time.Second)
		if n := store.requests.Load() - atStart; n != 0 {
			t.Errorf("ten first deliveries cost %d requests about attempts, want none", n)
		}
		answers.want(t, "m-10", "1 (last)")
		must.Get(0, stop())
	})
}

func TestOnlyTheWorkersOwnConsumerHasAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var answers answerLog
		other := must.Get(yekbar.NewConsumer("ledger", memtest.New(), answers.fail, yekbar.Config{}))

		_, _ = other.Process(t.Context(), &yekbar.Message{ID: "own loop"})
		answers.want(t, "own loop", "0")

		l := newLab(t, nil)
		publish(t, l.broker, messages(1)...)
		l.start(func(ctx context.Context, _ *memstore.Tx, m *yekbar.Message) error {
			_, err := other.Process(ctx, m)
			return err
		}, yekbar.Config{}, worker.Config{MaxAttempts: 1})
		runFor(time.Minute)
		answers.want(t, "m-1", "0")
	})
}

func TestAStuckHandlerIsToldNoAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		publish(t, l.broker, messages(1)...)

		var answers answerLog
		l.start(func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			sleep(time.Minute)
			return answers.fail(ctx, tx, m)
		}, yekbar.Config{}, worker.Config{MaxAttempts: 1})
		runFor(10 * time.Minute)
		answers.want(t, "m-1", "0")
	})
}

// A statementStore accepts a StatementHandler, and writes only its claims.
type statementStore struct{ *memtest.Store }

func (s statementStore) AttemptStatements(ctx context.Context, claims []yekbar.Claim, _ [][]yekbar.Statement) ([]yekbar.Claimed, error) {
	return s.Attempt(ctx, claims, func(context.Context, *memstore.Tx, []int) error { return nil })
}

func TestAStatementHandlerIsToldItsAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := statementStore{memtest.New()}
		var answers answerLog
		consumer := must.Get(yekbar.NewStatementConsumer("inventory", store, func(ctx context.Context, m *yekbar.Message) ([]yekbar.Statement, error) {
			return nil, answers.fail(ctx, nil, m)
		}, yekbar.Config{}))

		_, stop := startWorker(t, newBroker(t, messages(1)...).Source(topic), consumer, threeAttempts())
		runFor(time.Minute)
		must.Get(0, stop())

		answers.want(t, "m-1", "1, 2, 3 (last)")
		wantHeld(t, store, "m-1 (dead, attempts, 3 attempts)")
	})
}

func TestAMessageThatIsHeldUnderAnotherIDIsToldItsAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		publish(t, l.broker, withoutID(`{}`))

		var answers answerLog
		l.start(answers.fail, yekbar.Config{ID: yekbar.FromJSON("id").ID}, threeAttempts())
		runFor(time.Minute)

		// The corrected payload gives the dead letter an ID of its own.
		heldAs := heldMessages(t, l.store)[0].MessageID
		must.Get(0, l.store.Replay(t.Context(), "inventory", heldAs, storage.AnyVersion, []byte(`{"id": "m-1"}`), operator))
		runFor(time.Minute)
		answers.want(t, "", "1, 2, 3 (last)")
	})
}
