package brokertest

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/abilities"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// workerOutageChecks run a worker while the database, the broker or the worker itself goes
// away. No message is to blame for that, so no attempt may be counted.
var workerOutageChecks = []check{
	{name: "an outage of the database that outlasts the lease costs no attempt", lease: true, run: databaseOutage},
	{name: "an outage of the broker that outlasts the lease costs no attempt", needs: needOutageAndLease, lease: true, run: brokerOutage, outage: true},
	{name: "stopping a worker with many messages costs no attempt and loses none", lease: true, run: stopFull},
	{name: "if the source closes, the handler's context ends and the worker stops", lease: true, run: sourceCloses},
}

func databaseOutage(e *env) {
	db := newDatabase()
	const prefetch = 4
	w := e.startWorker(e.sources[0], db, applyAlways, func(c *worker.Config) {
		c.Concurrency = 2
		c.Prefetch = prefetch
		c.MaxAttempts = 1
		c.SingleProcess = true // it gives nothing back, however long the lease is
	})
	e.publish(&yekbar.Message{ID: "first"})
	w.until("the first message is acknowledged", func(s worker.Stats) bool { return s.Acked == 1 })
	db.down.Store(true)
	ids := e.publishKeyed(8)
	w.until("Health reports the outage", func(worker.Stats) bool { return w.worker.Health() != nil })
	w.keepRunning(max(e.caps.Lease*5/2, time.Second))
	// If the sender gives up, the worker keeps all messages until it can store them.
	// It also takes all messages of a window.
	hasWindow := abilities.OfSource(e.sources[0]).Windowed != nil
	if s := w.worker.Stats(); (s.Held > prefetch && !e.caps.SenderGivesUp && !hasWindow) || s.Acked > 1 {
		e.fail("during an outage of the database the worker has %d messages and has acknowledged %d; want at most %d, and 1 from before", s.Held, s.Acked, prefetch)
	}
	db.down.Store(false)
	w.until("all messages are applied", func(worker.Stats) bool {
		return !slices.ContainsFunc(ids, func(id string) bool { return db.effects(id) == 0 })
	})
	w.end()
	e.wantAppliedOnce(db, ids...)
	e.wantNothingHeld(db)
	if s := w.worker.Stats(); s.Failed > 0 {
		e.fail("an outage of the database was counted as %d failed attempts, want 0", s.Failed)
	}
	if e.caps.Lease == 0 || e.caps.Extendable {
		for _, id := range ids {
			// Without a lease nothing expires, and RabbitMQ may count a delivery that it never sent.
			if all := w.received.of(id); len(all) != 1 || (all[0].attempt > 1 && e.caps.Lease > 0) {
				e.fail("message %q was delivered %d times, the last time as attempt %d; want once, because the worker extended its lease", id, len(all), all[len(all)-1].attempt)
			}
		}
	}
	e.wantAllAcknowledged()
}

// brokerOutage stops the broker while a handler runs, for longer than the lease.
// The message has only one attempt.
func brokerOutage(e *env) {
	e.publishNumbered(1)
	db := newDatabase()
	over := make(chan struct{})
	var began atomic.Int64
	w := e.startWorker(e.sources[0], db, func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		began.Add(1)
		select {
		case <-over:
			return apply(tx, m)
		case <-ctx.Done():
			return ctx.Err()
		}
	}, func(c *worker.Config) { c.MaxAttempts = 1 })
	w.until("the handler runs", func(worker.Stats) bool { return began.Load() == 1 })
	e.must(e.f.Stop(), "Fixture.Stop")
	w.keepRunning(max(e.caps.Lease*5/4, time.Second))
	e.must(e.f.Start(), "Fixture.Start")
	close(over)
	w.until("the message is applied and acknowledged", func(s worker.Stats) bool { return s.Acked > 0 && db.effects("m-1") > 0 })
	w.end()
	e.wantNothingHeld(db)
	e.wantAppliedOnce(db, "m-1")
	e.wantAllAcknowledged()
}

// stopFull stops a worker that has as many messages as it may have, if the broker
// delivers so many.
func stopFull(e *env) {
	const n, prefetch = 10, 8
	ids := e.publishKeyed(n)
	db := newDatabase()
	attempts := 1
	if e.caps.Lease > 0 && !e.caps.Extendable {
		attempts = 3 // the handler's timeout counts as an attempt
	}
	config := func(c *worker.Config) { c.Concurrency, c.Prefetch, c.MaxAttempts = 2, prefetch, attempts }
	var began atomic.Int64
	var timedOut atomic.Bool
	first := e.startWorker(e.sources[0], db, func(ctx context.Context, _ *memstore.Tx, _ *yekbar.Message) error {
		began.Add(1)
		<-ctx.Done()
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			timedOut.Store(true)
		}
		return ctx.Err()
	}, config)
	first.until("two handlers run", func(worker.Stats) bool { return began.Load() >= 2 })
	enough := time.After(time.Second) // some brokers deliver fewer messages
	for first.worker.Stats().Held < prefetch {
		select {
		case <-enough:
		case <-time.After(5 * time.Millisecond):
			continue
		}
		break
	}
	first.end()
	// On a slow machine a handler times out before the stop, and its message may be parked. If the
	// sender gives up, the worker parks all messages that wait.
	mayPark := (timedOut.Load() && attempts > 1) || e.caps.SenderGivesUp
	if s := first.worker.Stats(); s.SetAside > 0 || (s.Parked > 0 && !mayPark) || s.Acked > s.Parked {
		e.fail("the stopped worker has %d dead, %d parked and %d acknowledged messages, want none: no handler had finished", s.SetAside, s.Parked, s.Acked)
	}
	second := e.startWorker(e.source(), db, applyAlways, config)
	second.until("all messages are applied", func(s worker.Stats) bool { return s.Applied == n })
	second.end()
	e.wantNothingHeld(db)
	e.wantAppliedOnce(db, ids...)
	e.wantAllAcknowledged()
}

// sourceCloses closes the source while a handler runs, as an adapter does that
// can't connect again.
func sourceCloses(e *env) {
	e.publishNumbered(1)
	db := newDatabase()
	var began atomic.Int64
	ended := make(chan error, 10)
	first := e.startWorker(e.sources[0], db, func(ctx context.Context, _ *memstore.Tx, _ *yekbar.Message) error {
		began.Add(1)
		select {
		case <-ctx.Done():
			ended <- context.Cause(ctx)
		case <-time.After(e.patience() * 5 / 4):
		}
		return errHandler
	}, func(c *worker.Config) { c.Grace = time.Minute })
	first.until("the handler runs", func(worker.Stats) bool { return began.Load() == 1 })
	e.must(e.sources[0].Close(e.ctx), "Source.Close")
	select {
	case err := <-ended:
		if (e.caps.Lease == 0 || e.caps.Extendable) && !errors.Is(err, broker.ErrLost) {
			e.fail("after Source.Close the handler's context ended with the cause %v, want ErrLost", err)
		}
	case <-time.After(e.patience()):
		e.fail("the handler's context has not ended within %v after Source.Close", e.patience())
	}
	select {
	case <-first.ended:
	case <-time.After(e.patience()):
		e.fail("Worker.Run has not returned within %v after Source.Close", e.patience())
	}
	if err := first.stop(); !errors.Is(err, broker.ErrClosed) {
		e.fail("Worker.Run returned error %v after Source.Close, want ErrClosed", err)
	}
	second := e.startWorker(e.source(), db, applyAlways, nil)
	second.until("the message is applied and acknowledged", func(s worker.Stats) bool { return s.Acked == 1 && db.effects("m-1") > 0 })
	second.end()
	e.wantAppliedOnce(db, "m-1")
	e.wantAllAcknowledged()
}
