package worker

import (
	"context"
	"slices"
	"time"
)

// With MQTT, each process has a session of its own, and no other process can get the messages in
// it. The source keeps track of the sessions: see abilities.Replica. This file has the moments at
// which the worker must take part.

// limitSession keeps the broker from holding a message for longer than the database holds its claim.
func (w *Worker) limitSession() {
	if replica := w.sourceCan.Replica; replica != nil && w.checksRetention() {
		replica.LimitSession(w.consumer.Retention())
	}
}

// awaitEarlierMessages keeps the order of keys in a process that has just connected. Its session may
// lack earlier messages, which another process is still handling.
func (w *Worker) awaitEarlierMessages(ctx context.Context, jobs []*job) {
	if replica := w.sourceCan.Replica; replica != nil && slices.ContainsFunc(jobs, w.orderedByKey) {
		replica.AwaitEarlier(ctx)
	}
}

// untilHandedOver returns a context that ends with ctx, but only after the source has handed over.
// That may take half of Config.Grace. Call finish when receiving has ended. It returns how long the
// handover took.
func (w *Worker) untilHandedOver(ctx context.Context) (_ context.Context, finish func() time.Duration) {
	replica := w.sourceCan.Replica
	if replica == nil {
		return ctx, func() time.Duration { return 0 }
	}

	later, end := context.WithCancelCause(context.WithoutCancel(ctx))
	took := make(chan time.Duration, 1)
	prevent := context.AfterFunc(ctx, func() {
		began := time.Now()
		limited, cancel := context.WithTimeout(later, w.config.Grace/2)
		defer cancel()

		// A paused worker can't empty its session.
		if !w.operatorPause.IsPaused() {
			replica.HandOver(limited)
		}
		end(context.Cause(ctx))
		took <- time.Since(began)
	})

	return later, func() time.Duration {
		end(nil)
		if prevent() {
			return 0
		}
		return <-took
	}
}
