package coretest

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
)

const (
	busyClients = 8
	busyBatch   = 100 * time.Millisecond // how long a transaction of a lockingStore takes
)

// A lockingStore ends a transaction in a deadlock if deadlocks says so, which gets the number of
// running transactions. Like PostgreSQL, it ends one such transaction each second.
type lockingStore struct {
	*memtest.Store
	deadlocks func(running int64) bool
	running   atomic.Int64
	detector  chan struct{} // full while a transaction waits for its second
}

func (s *lockingStore) Attempt(ctx context.Context, cs []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) ([]yekbar.Claimed, error) {
	s.running.Add(1)
	defer s.running.Add(-1)

	<-time.After(busyBatch)
	if s.deadlocks(s.running.Load()) {
		s.detector <- struct{}{}
		<-time.After(time.Second)
		<-s.detector
		return nil, fmt.Errorf("%w: deadlock", yekbar.ErrTransient)
	}
	return s.Store.Attempt(ctx, cs, fn)
}

// A busyConsumer gets batches from several clients, each of which sends the next one at once.
type busyConsumer struct {
	*yekbar.Consumer[*memstore.Tx]
	t   *testing.T
	ids atomic.Int64
}

func newBusyConsumer(t *testing.T, deadlocks func(running int64) bool) *busyConsumer {
	t.Helper()
	store := &lockingStore{Store: memtest.New(), deadlocks: deadlocks, detector: make(chan struct{}, 1)}
	c, err := yekbar.NewConsumer("batch", store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		return tx.Insert(m.ID, nil)
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	return &busyConsumer{Consumer: c, t: t}
}

// speed keeps the consumer busy for a time. It returns the rate of batches, as a multiple of the
// rate at which they would run one after the other.
func (c *busyConsumer) speed(busyFor time.Duration) float64 {
	began := time.Now()
	var done atomic.Int64
	var clients sync.WaitGroup
	for range busyClients {
		clients.Go(func() {
			for time.Since(began) < busyFor {
				n := c.ids.Add(1)
				for _, result := range c.ProcessBatch(c.t.Context(), batch(fmt.Sprint("a", n), fmt.Sprint("b", n))) {
					if result.Err != nil {
						c.t.Error(result.Err)
					}
				}
				done.Add(1)
			}
		})
	}
	clients.Wait()
	return float64(done.Load()) * busyBatch.Seconds() / time.Since(began).Seconds()
}

// Under load, some batch always waits for its turn. That must not keep the others taking turns.
func TestBusyBatchesRunTogetherAgainAfterADeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var happened atomic.Bool
		c := newBusyConsumer(t, func(int64) bool { return !happened.Swap(true) })

		if got, want := c.speed(30*time.Second), 0.9*busyClients; got < want {
			t.Errorf("after one deadlock, batches have %.1f times the speed of turns, want %.1f", got, want)
		}
	})
}

func TestEndlessDeadlocksCostLittleTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBusyConsumer(t, func(running int64) bool { return running > 1 })

		if got, want := c.speed(5*time.Minute), 0.85; got < want {
			t.Errorf("batches have %.2f times the speed of turns, want %.2f", got, want)
		}
	})
}

func TestTurnsEndWhileTheConsumerIsIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var happened atomic.Bool
		c := newBusyConsumer(t, func(int64) bool { return !happened.Swap(true) })
		c.speed(busyBatch)

		<-time.After(time.Minute)
		if got, want := c.speed(time.Second), 0.9*busyClients; got < want {
			t.Errorf("a minute later, batches have %.1f times the speed of turns, want %.1f", got, want)
		}
	})
}
