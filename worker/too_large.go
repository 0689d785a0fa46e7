package worker

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/text/plain"
	"github.com/yekbar-go/yekbar/worker/internal/breaker"
	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// A broker may deliver a message that is larger than the database can store. Such a message is
// handled like any other. But if it fails, it can be neither parked nor dead, so the worker must
// not acknowledge it. The worker tries it again, even after a permanent error, until the handler
// succeeds, or until somebody raises the database's limit or removes the message from the broker.
//
// There are two exceptions. A message that kills its process doesn't reach the handler again. A
// message whose handler was stuck in the last attempt reaches it again only after a restart.

// tooLargeBackoff is the pause between the tries of such a message. It is not Config.Backoff,
// because the tries have no limit, and each is expensive.
var tooLargeBackoff = yekbar.Backoff{Min: time.Second, Max: time.Minute}

// tooLargeToHold decides about a message that the database has refused to store as h.
func (w *Worker) tooLargeToHold(ctx context.Context, j *job, h *yekbar.HeldMessage, err error) jobResult {
	// Worker.writeHeld has already added the message's key to the held keys, so they are read again.
	// If that fails, poll reads them later.
	if h.Ordered {
		readCtx, cancel := request.Detached(ctx)
		defer cancel()
		_ = w.readHeldKeys(readCtx)
	}

	// The database still has a parked message as it was. It is due again when its lease ends.
	if j.parked != nil {
		w.log.Error("a parked message is too large to be stored again; it stays parked, and is tried again",
			"message", j.name(), "again_in", w.leaseTime(), "error", err)
		w.tooLarge.report(nil, err)
		return stored
	}

	if h.State == yekbar.StateDead {
		if n := len(h.Errors); n > 0 {
			err = fmt.Errorf("%w. It must be set aside as %s: %s", err, h.Reason, plain.Unstamped(h.Errors[n-1]))
		}
		return w.tooLargeToSetAside(j, err)
	}

	result := w.leaveWithBroker(j, h.Delay)
	w.log.Warn("the message is too large to be parked; it stays with the broker, and is tried again",
		"message", j.name(), "reason", h.Reason, "again_in", result.delay, "error", err)
	return result
}

// tooLargeToSetAside decides about a delivery that should be dead. A person must act, so Health
// reports it.
func (w *Worker) tooLargeToSetAside(j *job, err error) jobResult {
	result := w.leaveWithBroker(j, 0)
	w.tooLarge.report(j, err)
	w.log.Error("the message is too large to be set aside; it stays with the broker, and later messages of its ordering key wait: raise the limit, correct the handler, or remove the message from the broker",
		"message", j.name(), "place", j.delivery.Coordinates(), "again_in", result.delay, "error", err)
	return result
}

// leaveWithBroker leaves a delivery unacknowledged, and lets it wait for at least delay.
func (w *Worker) leaveWithBroker(j *job, delay time.Duration) jobResult {
	j.timesTooLarge++
	tries := max(j.timesTooLarge, j.deliveries())
	delay = max(delay, tooLargeBackoff.Pause(tries))

	// The first few messages wait in the worker, because each redelivery sends all bytes again.
	d := w.postpone(j, delay)
	maxWaiting := int64(max(1, w.config.Prefetch/4))
	if w.tooLarge.waiting.Load() < maxWaiting {
		d = retryHere(delay)
	}

	d.tooLarge = true
	return jobResult{decision: d, finding: breaker.Answered}
}

// setAsideIfStuck keeps a delivery from the handler if the handler was stuck in its last attempt,
// and it was too large to be stored as dead. Each further try would use up a handler, until none is
// left for other messages. So the worker only tries again to store it.
func (w *Worker) setAsideIfStuck(ctx context.Context, j *job) (result jobResult, decided bool) {
	isNew := !j.seenBefore && j.timesTooLarge == 0
	if j.parked != nil || isNew {
		return jobResult{}, false
	}
	attempts, wasStuck := w.tooLarge.stuck.Load(j.id())
	if !wasStuck || w.ignores(j) {
		return jobResult{}, false
	}

	result = w.setAside(ctx, j, yekbar.ReasonAttempts, errStuck, attempts.(storage.Attempts))
	if result.decision == acknowledge {
		w.tooLarge.stuck.Delete(j.id())
	}
	return result, true
}

// tooLargeMessages keeps track of the messages that the database can't store.
type tooLargeMessages struct {
	// waiting counts the messages that wait in the worker. They don't count towards
	// Config.Prefetch, so that they hold up only their own keys.
	waiting atomic.Int64

	// stuck maps a message ID to its storage.Attempts, if the handler was stuck in the last attempt.
	stuck sync.Map

	// The last report for Health.
	mu         sync.Mutex
	reported   *job // the delivery that could not be stored as dead, until it is acknowledged
	err        error
	reportedAt time.Time
}

// report makes Health return err. j is nil for a parked message.
func (t *tooLargeMessages) report(j *job, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reported = j
	t.err = err
	t.reportedAt = time.Now()
}

// acknowledged ends the report if it is about this job.
func (t *tooLargeMessages) acknowledged(j *job) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.reported == j {
		t.reported = nil
		t.err = nil
	}
}

// Problem returns the error for Health, or nil. A report expires if no try renews it, because
// another process may have the message now.
func (t *tooLargeMessages) Problem() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.reportedAt) > 2*tooLargeBackoff.Max {
		t.reported = nil
		t.err = nil
	}
	return t.err
}
