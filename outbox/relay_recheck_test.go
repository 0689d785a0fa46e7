package outbox_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
)

// An unvacuumed backend has a queue whose Next is slow, as in a database that can't
// remove deleted rows. A relay reads a backlog with NextComplete, so Next serves rechecks.
type unvacuumed struct {
	*memtest.Store
	listed atomic.Int64 // by Next
}

type unvacuumedQueue struct {
	outboxtable.Queue
	u *unvacuumed
}

func (u *unvacuumed) OutboxQueue() outboxtable.Queue {
	return unvacuumedQueue{u.Store.OutboxQueue(), u}
}

// Next has small pages, so that a small backlog has many.
func (q unvacuumedQueue) Next(ctx context.Context, lanes []outboxtable.Lane, after int64, limit int) (outboxtable.Page, error) {
	p, err := q.Queue.Next(ctx, lanes, after, min(limit, 50))
	q.u.listed.Add(int64(len(p.Rows)))
	pass(time.Duration(len(p.Rows)) * 100 * time.Microsecond)
	return p, err
}

// The slow list is needed only for a late row, and only until that recheck ends.
func TestRechecksPassRowsInMemoryQuickly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		late := l.begin()
		l.to(late, "late", "late")
		l.addTo("orders", many("k", 4000)...)
		u := &unvacuumed{Store: l.store}
		p := &recorder{delay: func() time.Duration { return 100 * time.Millisecond }}
		defer l.relayOver(u, p, outbox.RelayConfig{Batch: 10})()
		pass(time.Second)
		before := u.listed.Load()
		l.commit(late)
		pass(time.Second)
		during := u.listed.Load()
		l.drain(time.Minute)
		if after := u.listed.Load(); before != 0 || during == 0 || after != during {
			t.Errorf("Next had listed %d rows before the late one, %d soon after it, and %d in the end; want none but for the late one", before, during, after)
		}
	})
}

// Rechecks list a small part of a backlog. They still find a row that is committed
// meanwhile, below the rows that were sent, and they find it before the backlog ends.
func TestRechecksDuringABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 4000
		l := newLab(t)
		late := l.begin()
		l.to(late, "late", "late")
		l.addTo("orders", many("k", n)...)
		u := &unvacuumed{Store: l.store}
		p := &recorder{delay: func() time.Duration { return 20 * time.Millisecond }}
		defer l.relayOver(u, p, outbox.RelayConfig{Batch: 10})()
		pass(200 * time.Millisecond)
		sent := len(p.payloads())
		l.commit(late)
		l.drain(time.Minute)

		if listed := u.listed.Load(); listed > n/3 {
			t.Errorf("rechecks listed %d rows of a backlog of %d, want a third at most", listed, n)
		}
		arrived := p.first(t)
		at := slices.IndexFunc(arrived, func(m *yekbar.Message) bool { return m.OrderingKey == "late" })
		if sent == 0 || at < 0 || at > n/2 {
			t.Errorf("the late row was committed after %d rows were sent, and is number %d of %d; want it in the first half", sent, at, len(arrived))
		}
	})
}

// A sluggish backend takes long for each list while slow is set.
type sluggish struct {
	*memtest.Store
	slow atomic.Bool
}

type sluggishQueue struct {
	outboxtable.Queue
	s *sluggish
}

func (s *sluggish) OutboxQueue() outboxtable.Queue {
	return sluggishQueue{s.Store.OutboxQueue(), s}
}

func (q sluggishQueue) Next(ctx context.Context, lanes []outboxtable.Lane, after int64, limit int) (outboxtable.Page, error) {
	return q.answer(q.Queue.Next(ctx, lanes, after, limit))
}

func (q sluggishQueue) NextComplete(ctx context.Context, lanes []outboxtable.Lane, after, last int64, limit int) (outboxtable.Page, error) {
	return q.answer(q.Queue.NextComplete(ctx, lanes, after, last, limit))
}

func (q sluggishQueue) answer(p outboxtable.Page, err error) (outboxtable.Page, error) {
	if q.s.slow.Load() {
		pass(20 * time.Second)
	}
	return p, err
}

// The pause after a recheck grows with its duration. That must not hide late rows for long after
// the database, or the process, has stood still.
func TestASlowRecheckDelaysLateRowsOnlyBriefly(t *testing.T) {
	for name, c := range map[string]struct{ open, within time.Duration }{
		"a short transaction": {time.Second, 31 * time.Second},
		"a long transaction":  {2 * time.Minute, 5 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				l.addTo("orders", "first")
				s := &sluggish{Store: l.store}
				s.slow.Store(true)
				defer l.relayOver(s, &recorder{}, outbox.RelayConfig{})()
				pass(time.Minute)
				s.slow.Store(false)
				pass(20 * time.Second)

				late := l.begin()
				l.to(late, "late", "late")
				l.addTo("orders", "second")
				pass(c.open)
				l.commit(late)
				l.drain(c.within)
			})
		})
	}
}
