package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/sqlerror"
)

// noteChore reports the result of work that no message waits for. It leaves out outages, which
// have topics of their own. what is the text for the log.
func (w *Worker) noteChore(ctx context.Context, topic, what string, err error) {
	if err == nil {
		w.health.clear(topic)
		return
	}
	databaseAnswers := time.Since(w.activity().answeredAt) < pauseTrusted
	timedOut := gaveUpWaiting(err) || errors.Is(err, context.Canceled) && errors.Is(ctx.Err(), context.DeadlineExceeded) // see takeDue
	if blocked := w.health.blockedFor(topic, databaseAnswers && timedOut); blocked >= w.patience() {
		err = fmt.Errorf("%w; no try has got through for %v: %s", err, blocked.Round(time.Second), blockedAdvice)
	} else if ctx.Err() != nil || outage(err) || lostConflict(err) {
		return
	}
	if w.health.set(topic, err) {
		w.log.Error(what, "error", err)
	}
}

// gaveUpWaiting reports whether the worker or the database has ended the wait of a statement.
func gaveUpWaiting(err error) bool {
	switch sqlerror.StateOrNumber(err) {
	case "55P03", "1205": // a lock timeout
		return true
	}
	return errors.Is(err, yekbar.ErrInFlight) || errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, broker.ErrOutage)
}
