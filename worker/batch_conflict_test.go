package worker_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A contended database lets a batch deadlock if it begins while another batch runs. It waits
// for its Yield, or a second as on PostgreSQL. BEGIN and COMMIT take 4 ms together.
type contended struct {
	*memtest.Store
	handler time.Duration // how long a handler takes
	queued  time.Duration // how much longer COMMIT takes for each message

	ignoresYield bool
	calm         atomic.Bool // batches don't deadlock

	batches, deadlocks, applied atomic.Int64
	yielding, singlesYielding   atomic.Int64 // transactions with a Yield
}

func (d *contended) Attempt(ctx context.Context, cs []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) ([]yekbar.Claimed, error) {
	yield := cs[0].Yield
	if yield > 0 {
		d.yielding.Add(1)
		if len(cs) == 1 {
			d.singlesYielding.Add(1)
		}
	}
	if len(cs) > 1 {
		defer d.batches.Add(-1)
		if d.batches.Add(1) > 1 && !d.calm.Load() {
			d.deadlocks.Add(1)
			if d.ignoresYield {
				yield = 0
			}
			sleep(cmp.Or(yield, time.Second))
			return nil, yekbar.ErrTransient
		}
	}
	sleep(4*time.Millisecond + time.Duration(len(cs))*d.queued)
	claimed, err := d.Store.Attempt(ctx, cs, fn)
	if err == nil {
		d.applied.Add(int64(len(cs)))
	}
	return claimed, err
}

// start runs a worker with four handlers over ms. A message has one attempt.
func (d *contended) start(t *testing.T, ms []*yekbar.Message, batch int) (*lab, *worker.Worker) {
	l := newLab(t, withKeyAffinity)
	d.Store = l.store
	publish(t, l.broker, ms...)
	c, err := yekbar.NewConsumer("inventory", d, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		sleep(d.handler)
		if m.OrderingKey == "" {
			return nil
		}
		return appendToKeyLog(tx, m)
	}, yekbar.Config{Retry: yekbar.Backoff{Tries: 1}})
	if err != nil {
		t.Fatal(err)
	}
	w, stop := startWorker(t, l.broker.Source(topic), c, worker.Config{
		Batch: batch, Concurrency: 4, Order: worker.ByKey, MaxAttempts: 1, NoMinutes: true,
	})
	t.Cleanup(func() { _ = stop() }) // the tests look at what was applied
	return l, w
}

// beside returns an error unless the worker has applied at least ratio times the messages
// that it would with a transaction each, in the next period.
func (d *contended) beside(period time.Duration, ratio float64) error {
	before := d.applied.Load()
	runFor(period)
	singly := 4 * float64(period) / float64(4*time.Millisecond+d.handler+d.queued)
	if got := float64(d.applied.Load()-before) / singly; got < ratio {
		return fmt.Errorf("with %d deadlocks the worker has %.2f of the rate of single messages, want %.2f", d.deadlocks.Load(), got, ratio)
	}
	return nil
}

func TestConflictsOfBatches(t *testing.T) {
	adaptiveUnless := func(twin bool, size int) int {
		if twin {
			return size
		}
		return worker.Adaptive
	}
	prove(t, []guarantee{
		{"they cost little", func(t *testing.T, twin bool) error {
			d := &contended{handler: 4 * time.Millisecond}
			d.start(t, messages(3000), adaptiveUnless(twin, 3))
			return d.beside(5*time.Second, 0.95)
		}},
		{"batches give way early", func(t *testing.T, twin bool) error {
			d := &contended{handler: 4 * time.Millisecond, ignoresYield: twin}
			d.start(t, messages(1500), worker.Adaptive)
			return d.beside(2*time.Second, 0.95)
		}},
		{"batches take turns if that is faster", func(t *testing.T, twin bool) error {
			d := &contended{queued: 50 * time.Microsecond}
			d.start(t, messages(6000), adaptiveUnless(twin, 1))
			return d.beside(time.Second, 3)
		}},
		{"turns end if they are slower", func(t *testing.T, twin bool) error {
			d := &contended{queued: 8 * time.Millisecond}
			d.start(t, messages(7000), adaptiveUnless(twin, 10))
			return d.beside(20*time.Second, 0.95) // long batches lose more, and the pause makes up for it later
		}},
		{"batches come back after them", func(t *testing.T, twin bool) error {
			d := &contended{handler: 2 * time.Millisecond}
			d.start(t, messages(4000), worker.Adaptive)
			runFor(time.Second)
			d.calm.Store(!twin)
			runFor(2 * time.Second)
			return d.beside(time.Second/2, 1.5)
		}},
		{"a rare one causes no long pause", func(t *testing.T, twin bool) error {
			d := &contended{handler: 2 * time.Millisecond}
			d.calm.Store(!twin)
			d.start(t, messages(6000), worker.Adaptive)
			runFor(2500 * time.Millisecond)
			d.calm.Store(false)
			runFor(20 * time.Millisecond)
			d.calm.Store(true)
			runFor(400 * time.Millisecond)
			if d.deadlocks.Load() == 0 {
				t.Error("there was no deadlock")
			}
			return d.beside(100*time.Millisecond, 1.5)
		}},
	})
}

func TestConflictsOfBatchesKeepOrderAndAttempts(t *testing.T) {
	for _, size := range []int{worker.Adaptive, 10} {
		for _, handler := range []time.Duration{0, time.Millisecond} { // with and without turns
			synctest.Test(t, func(t *testing.T) {
				keys := strings.Fields("a b c d e f")
				var lines [][]*yekbar.Message
				for _, key := range keys {
					lines = append(lines, keyMessages(key, 100))
				}
				d := &contended{handler: handler}
				l, w := d.start(t, interleave(lines...), size)
				runFor(time.Minute)
				var errs []error
				for i, key := range keys {
					if got, want := l.keyLog(key), strings.Join(ids(lines[i]), " "); got != want {
						errs = append(errs, fmt.Errorf("the order is %q, want %q", got, want))
					}
				}
				if held := heldMessages(t, l.store); len(held) > 0 || d.deadlocks.Load() == 0 {
					errs = append(errs, fmt.Errorf("after %d deadlocks the database holds %v, and the worker has %+v", d.deadlocks.Load(), held, w.Stats()))
				}
				if all, singles := d.yielding.Load(), d.singlesYielding.Load(); singles > 0 || all > 0 != (size == worker.Adaptive) {
					errs = append(errs, fmt.Errorf("%d transactions had a Yield, %d of them with one message; want only adaptive batches", all, singles))
				}
				if err := errors.Join(errs...); err != nil {
					t.Errorf("Batch %d, handlers of %v: %v", size, handler, err)
				}
			})
		}
	}
}
