package brokertest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// workerLeaseChecks run a worker whose leases end too early.
var workerLeaseChecks = []check{
	{name: "an acknowledgement after the lease does not settle the next delivery", needs: needLease, lease: true, run: lateAck},
	{name: "a message whose lease ends during its handler takes effect once", needs: needLease, lease: true, run: leaseEndsInHandler},
}

// An expiringSource is a source whose leases are never extended.
type expiringSource struct {
	broker.Source
	once       bool          // deliver once, then wait
	ackBarrier chan struct{} // Ack waits until it is closed; nil: it does not wait
	acked      chan error    // gets what Ack returned, with ackBarrier

	delivered atomic.Bool
	lost      atomic.Pointer[<-chan struct{}] // the Lost channel of the last delivery
}

func (s *expiringSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if s.once && s.delivered.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	ds, err := s.Source.Receive(ctx, limit)
	for i, d := range ds {
		s.delivered.Store(true)
		lost := d.Lost()
		s.lost.Store(&lost)
		ds[i] = &expiringDelivery{d, s}
	}
	return ds, err
}

type expiringDelivery struct {
	broker.Delivery
	s *expiringSource
}

func (d *expiringDelivery) Extend(context.Context) error { return nil }

func (d *expiringDelivery) Ack(ctx context.Context) error {
	if d.s.ackBarrier == nil {
		return d.Delivery.Ack(ctx)
	}
	<-d.s.ackBarrier
	err := d.Delivery.Ack(context.WithoutCancel(ctx))
	select {
	case d.s.acked <- err:
	default:
	}
	return err
}

// lateAck acknowledges a message whose lease has ended, while another source has
// the message.
func lateAck(e *env) {
	e.publishNumbered(1)
	db := newDatabase()
	s := &expiringSource{Source: e.sources[0], once: true, ackBarrier: make(chan struct{}), acked: make(chan error, 1)}
	release := sync.OnceFunc(func() { close(s.ackBarrier) })
	e.atEnd = append(e.atEnd, release)
	first := e.startWorker(s, db, applyAlways, nil)
	first.until("the message is applied", func(worker.Stats) bool { return db.effects("m-1") == 1 })
	next := e.take(e.source(), 1, e.afterLease())[0]
	release()
	select {
	case err := <-s.acked:
		if !errors.Is(err, broker.ErrLost) {
			e.fail("Ack after the lease returned error %v, want ErrLost", err)
		}
	case <-time.After(e.patience()):
		e.fail("Ack after the lease has not returned within %v", e.patience())
	}
	first.end()
	e.must(next.Nack(e.ctx, 0), "Nack of the next delivery, after the late Ack of the first one,")
	second := e.startWorker(e.source(), db, applyAlways, nil)
	second.until("the message is delivered again, and its claim makes it a duplicate", func(s worker.Stats) bool { return s.Duplicates == 1 && s.Acked == 1 })
	second.end()
	e.wantAppliedOnce(db, "m-1")
	e.wantAllAcknowledged()
}

// leaseEndsInHandler has a handler that ignores its context until the lease has ended, and
// then returns nil.
func leaseEndsInHandler(e *env) {
	e.publishNumbered(1)
	db := newDatabase()
	s := &expiringSource{Source: e.sources[0]}
	leaseEnded := make(chan struct{})
	release := sync.OnceFunc(func() { close(leaseEnded) })
	e.atEnd = append(e.atEnd, release)

	var calls atomic.Int64
	firstLost := make(chan (<-chan struct{}), 1)
	w := e.startWorker(s, db, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if err := apply(tx, m); err != nil || calls.Add(1) > 1 {
			return err
		}
		firstLost <- *s.lost.Load()
		<-leaseEnded
		return nil
	}, nil)

	// The check waits for the lease itself. An error of the handler would not fail the check,
	// because the next delivery can still apply the message.
	w.until("the handler is called", func(worker.Stats) bool { return len(firstLost) > 0 })
	e.waitForLeaseEnd(<-firstLost)
	release()

	// If the first delivery was committed, the second one is a duplicate. If not, it is
	// applied.
	w.until("the message is applied and acknowledged", func(s worker.Stats) bool { return s.Acked == 1 && db.effects("m-1") > 0 })
	w.end()
	e.wantNothingHeld(db)
	e.wantAppliedOnce(db, "m-1")
	e.wantAllAcknowledged()
}
