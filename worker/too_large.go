package worker

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/text/plain"
	"github.com/yekbar-go/yekbar/worker/internal/breaker"
	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// A broker may deliver more than the database can store. Such a message is handled like
// any other. But if it fails, it can be neither parked nor dead, so it is never
// acknowledged. The worker tries it again until the handler succeeds, or until somebody
// has raised the database's limit or removed the message from the broker.
//
// That holds after a permanent error too. But a message that kills its process doesn't reach
// the handler again, and one that was stuck in its last attempt does so only after a restart.

// tooLargeBackoff is the pause between those tries. It is not Config.Backoff, because
// nothing ends them, and each one is expensive.
var tooLargeBackoff = yekbar.Backoff{Min: time.Second, Max: time.Minute}

// tooLargeMessages is what the worker knows of such messages.
type tooLargeMessages struct {
	// waiting counts those that wait in the worker. They don't count towards
	// Config.Prefetch, so that they hold up only their own keys.
	waiting atomic.Int64
	// stuck has the yekbar.Attempts, by message ID, of those whose last attempt was stuck.
	stuck sync.Map

	mu   sync.Mutex
	last *job // that could not be stored as dead; nil once it is acknowledged
	err  error
	at   time.Time
}

func (l *tooLargeMessages) report(j *job, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last, l.err, l.at = j, err, time.Now()
}

// acknowledged ends the report about a job.
func (l *tooLargeMessages) acknowledged(j *job) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == j {
		l.last = nil
		l.err = nil
	}
}

// Problem returns the error for Health. It ends if no try renews it, because another
// process may have the message now.
func (l *tooLargeMessages) Problem() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.at) > 2*tooLargeBackoff.Max {
		l.last = nil
		l.err = nil
	}
	return l.err
}

// setAsideIfStuck keeps a message from the handler that was stuck with it in its last
// attempt. Each further try would use up a handler, until none is left for the others.
func (w *Worker) setAsideIfStuck(ctx context.Context, j *job) (v jobResult, decided bool) {
	if j.parked != nil || (!j.seenBefore && j.refusals == 0) {
		return jobResult{}, false
	}
	failures, stuck := w.tooLarge.stuck.Load(j.id())
	if !stuck || w.ignores(j) {
		return jobResult{}, false
	}
	v = w.setAside(ctx, j, yekbar.ReasonAttempts, errStuck, failures.(yekbar.Attempts))
	if v.decision == acknowledge {
		w.tooLarge.stuck.Delete(j.id())
	}
	return v, true
}

// tooLargeToHold decides about a message that the database has refused to store as h.
func (w *Worker) tooLargeToHold(ctx context.Context, j *job, h *yekbar.HeldMessage, err error) jobResult {
	if h.Ordered { // Worker.store has added the key. If the read fails, poll reads it later.
		reading, cancel := request.Detached(ctx)
		defer cancel()
		_ = w.readKeys(reading)
	}
	if j.parked != nil {
		w.log.Error("a parked message is too large to be stored again; it stays parked, and is tried again", "message", j.name(), "again_in", w.leaseTime(), "error", err)
		w.tooLarge.report(nil, err)
		return stored
	}
	if h.State == yekbar.StateDead {
		if n := len(h.Errors); n > 0 {
			err = fmt.Errorf("%w. It must be set aside as %s: %s", err, h.Reason, plain.Unstamped(h.Errors[n-1]))
		}
		return w.tooLargeToSetAside(j, err)
	}
	v := w.leaveWithBroker(j, h.Delay)
	w.log.Warn("the message is too large to be parked; it stays with the broker, and is tried again", "message", j.name(), "reason", h.Reason, "again_in", v.delay, "error", err)
	return v
}

// tooLargeToSetAside decides about a message that should be dead. A person must act.
func (w *Worker) tooLargeToSetAside(j *job, err error) jobResult {
	v := w.leaveWithBroker(j, 0)
	w.tooLarge.report(j, err)
	w.log.Error("the message is too large to be set aside; it stays with the broker, and later messages of its key wait: raise the limit, correct the handler, or remove the message from the broker",
		"message", j.name(), "place", j.delivery.Coordinates(), "again_in", v.delay, "error", err)
	return v
}

// leaveWithBroker lets a message wait for at least delay. The first few wait in the
// worker, because each delivery sends all of its bytes again.
func (w *Worker) leaveWithBroker(j *job, delay time.Duration) jobResult {
	j.refusals++
	delay = max(delay, tooLargeBackoff.Pause(max(j.refusals, j.deliveries())))
	d := w.postpone(j, delay)
	if w.tooLarge.waiting.Load() < int64(max(1, w.config.Prefetch/4)) {
		d = retryHere(delay)
	}
	d.tooLarge = true
	return jobResult{decision: d, database: breaker.Answered}
}
