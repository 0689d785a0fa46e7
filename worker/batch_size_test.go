package worker_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func TestBatchSizeIsLogged(t *testing.T) {
	for size, want := range map[int]string{worker.Adaptive: "batch=adaptive", 7: "batch=7"} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			if err := newLab(t, nil).runBriefly(yekbar.Config{}, worker.Config{Batch: size, Logger: logTo(&log)}); err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(log.String(), want) {
				t.Errorf("the log is %q, want %q in it", log.String(), want)
			}
		})
	}
}

func TestAdaptiveBatchSize(t *testing.T) {
	prove(t, []guarantee{
		{"messages of fast handlers share transactions", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(2000)...)
			c := worker.Config{Batch: worker.Adaptive, Concurrency: 2}
			if twin {
				c.Batch = 1
			}
			var sizes transactionSizes
			p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				sizes.count(tx)
				return apply(tx, m)
			}, yekbar.Config{}, c)
			runFor(time.Minute)
			if n := len(sizes.all()); n > 2000/20 {
				return fmt.Errorf("2,000 messages took %d transactions, want at most 100", n)
			}
			return errors.Join(p.stop(), l.appliedOnce(ids(messages(2000))...))
		}},
		{"no transaction holds its locks for long", func(t *testing.T, twin bool) error {
			// Twice the 10 ms, because the size doubles until it is too large.
			return checkSizes(t, newLab(t, nil), twin, 4*time.Millisecond, 4)
		}},
		{"statements that the database runs with COMMIT count too", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			l.changeDatabase = func(d *database) { d.claimTime.Store(int64(20 * time.Millisecond)) }
			return checkSizes(t, l, twin, 0, 10) // twice the 100 ms
		}},
		{"a worker with slow handlers leaves messages to other processes", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(200)...)
			c := worker.Config{Batch: worker.Adaptive, Concurrency: 2}
			if twin {
				c.Batch = 100
			}
			slow := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				sleep(time.Second)
				return apply(tx, m)
			}
			first := l.start(slow, yekbar.Config{}, c)
			runFor(10 * time.Second)
			if held := first.w.Stats().Held; held > 8 {
				return fmt.Errorf("a worker whose handlers take a second holds %d messages, want at most 8", held)
			}
			return first.stop()
		}},
		{"messages that keep failing get a transaction each", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(400)...)
			c := worker.Config{Batch: worker.Adaptive, Concurrency: 1, FailureLimit: -1}
			p := l.start(func(context.Context, *memstore.Tx, *yekbar.Message) error {
				if twin {
					return nil
				}
				return errors.New("failed")
			}, yekbar.Config{}, c)
			runFor(10 * time.Second)
			if n := p.w.Stats().Batch; n != 1 {
				return fmt.Errorf("the batch size is %d although every message failed, want 1", n)
			}
			return p.stop()
		}},
	})
}

func TestAConsumerThatStopsSharingKeepsOrderAndAttempts(t *testing.T) {
	for _, size := range []int{worker.Adaptive, 20} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, withKeyAffinity)
			ms := interleave(keyMessages("a", 50), keyMessages("b", 50))
			publish(t, l.broker, ms...)
			var log strings.Builder
			l.changeDatabase = func(d *database) { d.lasting = "a-20" }
			p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				return errors.Join(apply(tx, m), appendToKeyLog(tx, m))
			}, yekbar.Config{Logger: logTo(&log)}, worker.Config{Batch: size, Concurrency: 1, Order: worker.ByKey, MaxAttempts: 1})
			runFor(time.Minute)
			if batch := p.w.Stats().Batch; batch != 1 || strings.Count(log.String(), "SET LOCAL") != 1 {
				t.Errorf("the batch size is %d; want 1, and one warning:\n%s", batch, &log)
			}
			for _, key := range []string{"a", "b"} {
				if got, want := l.keyLog(key), strings.Join(ids(keyMessages(key, 50)), " "); got != want {
					t.Errorf("the order is %q, want %q", got, want)
				}
			}
			if err := errors.Join(p.stop(), l.appliedOnce(ids(ms)...)); err != nil {
				t.Error(err)
			}
		})
	}
}

// checkSizes applies 300 messages, whose handlers take handlerTime each. It returns an
// error if a transaction has more than most of them. The twin has a fixed size.
func checkSizes(t *testing.T, l *lab, twin bool, handlerTime time.Duration, most int) error {
	publish(t, l.broker, messages(300)...)
	c := worker.Config{Batch: worker.Adaptive, Concurrency: 2}
	if twin {
		c.Batch = 100
	}
	var sizes transactionSizes
	p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		sizes.count(tx)
		sleep(handlerTime)
		return apply(tx, m)
	}, yekbar.Config{}, c)
	runFor(time.Minute)
	for i, n := range sizes.all() {
		if n > most {
			return fmt.Errorf("transaction %d had %d messages, want at most %d", i+1, n, most)
		}
	}
	return errors.Join(p.stop(), l.appliedOnce(ids(messages(300))...))
}

// transactionSizes has the number of messages of each transaction, in the order
// in which the transactions began.
type transactionSizes struct {
	mu    sync.Mutex
	known map[*memstore.Tx]int
	sizes []int
}

// count counts a message. Its handler calls it.
func (c *transactionSizes) count(tx *memstore.Tx) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known == nil {
		c.known = map[*memstore.Tx]int{}
	}
	at, known := c.known[tx]
	if !known {
		at = len(c.sizes)
		c.known[tx] = at
		c.sizes = append(c.sizes, 0)
	}
	c.sizes[at]++
}

func (c *transactionSizes) all() []int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sizes
}
