package outbox_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
)

// A counting backend counts the rows that are listed and read. It can also fall
// silent: then a call ends only when its context does.
type counting struct {
	*memtest.Store
	mu           sync.Mutex
	listed, read int
	largest      int // bytes that one call returned
	silent       bool
}

type countingQueue struct {
	outboxtable.Queue
	c *counting
}

func (c *counting) OutboxQueue() outboxtable.Queue {
	return countingQueue{c.Store.OutboxQueue(), c}
}

func (c *counting) counts() (listed, read int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.listed, c.read
}

func (c *counting) setSilent(silent bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.silent = silent
}

func (c *counting) answer(ctx context.Context) error {
	c.mu.Lock()
	silent := c.silent
	c.mu.Unlock()
	if !silent {
		return nil
	}
	<-ctx.Done()
	return ctx.Err()
}

func (q countingQueue) count(p outboxtable.Page, err error) (outboxtable.Page, error) {
	q.c.mu.Lock()
	defer q.c.mu.Unlock()
	q.c.listed += len(p.Rows)
	return p, err
}

func (q countingQueue) Next(ctx context.Context, lanes []outboxtable.Lane, after int64, limit int) (outboxtable.Page, error) {
	if err := q.c.answer(ctx); err != nil {
		return outboxtable.Page{}, err
	}
	return q.count(q.Queue.Next(ctx, lanes, after, limit))
}

func (q countingQueue) LastPosition(ctx context.Context) (int64, error) {
	if err := q.c.answer(ctx); err != nil {
		return 0, err
	}
	return q.Queue.LastPosition(ctx)
}

func (q countingQueue) NextComplete(ctx context.Context, lanes []outboxtable.Lane, after, last int64, limit int) (outboxtable.Page, error) {
	if err := q.c.answer(ctx); err != nil {
		return outboxtable.Page{}, err
	}

	p, err := q.Queue.NextComplete(ctx, lanes, after, last, limit)
	q.countRead(slices.DeleteFunc(slices.Clone(p.Rows), func(row *outboxtable.Row) bool { return !row.Complete }))
	return q.count(p, err)
}

func (q countingQueue) NextOf(ctx context.Context, lane outboxtable.Lane, key string, after int64, limit int) (outboxtable.Page, error) {
	return q.count(q.Queue.NextOf(ctx, lane, key, after, limit))
}

func (q countingQueue) Wake(ctx context.Context, lanes []outboxtable.Lane) (outboxtable.Woken, error) {
	if err := q.c.answer(ctx); err != nil {
		return outboxtable.Woken{}, err
	}
	return q.Queue.Wake(ctx, lanes)
}

func (q countingQueue) Lease(ctx context.Context, relay string, release []int, d time.Duration) (outboxtable.Leases, error) {
	if err := q.c.answer(ctx); err != nil {
		return outboxtable.Leases{}, err
	}
	return q.Queue.Lease(ctx, relay, release, d)
}

func (q countingQueue) Settle(ctx context.Context, ss []outboxtable.Settled, keep bool) (int, error) {
	if err := q.c.answer(ctx); err != nil {
		return 0, err
	}
	return q.Queue.Settle(ctx, ss, keep)
}

func (q countingQueue) Read(ctx context.Context, listed []*outboxtable.Row) ([]*outboxtable.Row, error) {
	rows, err := q.Queue.Read(ctx, listed)
	q.countRead(rows)
	return rows, err
}

func (q countingQueue) countRead(rows []*outboxtable.Row) {
	size := 0
	for _, row := range rows {
		size += len(row.Message.Payload)
	}
	q.c.mu.Lock()
	defer q.c.mu.Unlock()
	q.c.read += len(rows)
	q.c.largest = max(q.c.largest, size)
}

// An unavailable destination has a backlog. The relay does not read it again and
// again, and messages for another destination don't wait for it.
func TestBacklogOfAnUnavailableDestination(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 1000
		l, other := newLab(t), &recorder{}
		c := &counting{Store: l.store}
		p := &recorder{answer: func(*yekbar.Message) error { return broker.ErrOutage }}
		l.addTo("orders", many("k", n)...)
		defer l.relayOver(c, p, outbox.RelayConfig{Batch: 20, Routes: []outbox.Route{{Pattern: "elsewhere", To: other}}})()
		pass(10 * time.Second)
		listed, read := c.counts()
		pass(time.Minute)
		more, again := c.counts()
		if again-read > 50 || more-listed > 61*n {
			t.Errorf("%d rows wait; listed were %d and read %d, and in another minute %d and %d", n, listed, read, more-listed, again-read)
		}
		for i := range 20 {
			l.addTo("elsewhere", fmt.Sprint(i))
			pass(50 * time.Millisecond)
			if got := len(other.payloads()); got != i+1 {
				t.Fatalf("after 50 ms %d of %d arrived elsewhere", got, i+1)
			}
		}
	})
}

// One key has a backlog. Other keys don't wait for it.
func TestBacklogOfOneKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := &counting{Store: l.store}
		p := &recorder{delay: func() time.Duration { return 5 * time.Millisecond }}
		var keys []string
		for range 3000 {
			keys = append(keys, "hot")
		}
		l.addTo("orders", keys...)
		defer l.relayOver(c, p, outbox.RelayConfig{Batch: 20})()
		for i := range 20 {
			l.addTo("cold", fmt.Sprint(i))
			pass(50 * time.Millisecond)
			cold := 0
			for _, payload := range p.payloads() {
				if payload != "orders hot" {
					cold++
				}
			}
			if cold != i+1 {
				t.Fatalf("after 50 ms %d of %d of other keys arrived", cold, i+1)
			}
		}
		l.drain(time.Minute)

		// A small row comes with the list of the backlog, and once more when it is its turn.
		if _, read := c.counts(); read > 2*3100 {
			t.Errorf("3020 rows were read %d times", read)
		}
	})
}

// Large rows follow small ones. The bytes of one Read are bounded.
func TestLargeRowsFollowSmallOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := &counting{Store: l.store}
		l.addTo("small", many("k", 3000)...)
		payload := make([]byte, 1<<20)
		tx := l.begin()
		for range 200 {
			if err := l.box.Add(t.Context(), tx, &yekbar.Message{Topic: "large", Payload: payload}); err != nil {
				t.Fatal(err)
			}
		}
		l.commit(tx)
		defer l.relayOver(c, &recorder{delay: func() time.Duration { return time.Millisecond }}, outbox.RelayConfig{})()
		l.drain(time.Minute)
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.largest > 65<<20 {
			t.Errorf("%d MiB were read at once", c.largest>>20)
		}
	})
}

// Two transactions add to a key, and the second one waits until the first has
// committed. Then the first one's message is published first, even if the scan
// had passed its position before that commit.
func TestOrderOfTransactionsThatWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		p := &recorder{delay: func() time.Duration { return time.Millisecond }}
		var keys []string
		want := map[string][]string{}
		for range 50 {
			first := l.begin()
			key := fmt.Sprint("key-", len(keys))
			l.to(first, key, "1")
			l.addTo("backlog", many(key, 40)...) // with higher positions, and committed earlier
			if len(keys) == 0 {
				defer l.relay(p, outbox.RelayConfig{Batch: 2, InFlight: 1})()
			}
			keys = append(keys, key)
			pass(10 * time.Millisecond)
			l.commit(first)
			second := l.begin()
			l.to(second, key, "2")
			l.commit(second)
			want[key] = []string{"1", "2"}
		}
		l.drain(time.Minute)
		p.mu.Lock()
		defer p.mu.Unlock()
		got := map[string]string{}
		for _, m := range p.arrived {
			got[m.OrderingKey] += string(m.Payload)
		}
		for _, key := range keys {
			if got[key] != "12" {
				t.Errorf("%s: %s, want 12", key, got[key])
			}
		}
	})
}

// The database's connections fall silent. The relay gives up on them, and goes on
// when new calls get an answer.
func TestSilentDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, p := newLab(t), &recorder{}
		c := &counting{Store: l.store}
		defer l.relayOver(c, p, outbox.RelayConfig{})()
		l.add("a")
		pass(time.Second)
		c.setSilent(true)
		l.add("b")
		pass(2 * time.Second)
		c.setSilent(false) // for new calls; those under way stay silent
		pass(15 * time.Second)
		l.want(p.payloads(), "1", "1")
	})
}
