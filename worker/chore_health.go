package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
)

// A choreHealth reports the failures of chores to Worker.Health and to the log.
type choreHealth struct {
	*problems
	log    *slog.Logger
	paused *operatorPause // its regular question shows whether the database answers
	// patience is how long a running worker's own requests may go without an answer. They may wait
	// for the connection or the locks of a handler.
	patience time.Duration
}

// note reports the result of work that no message waits for. It leaves out outages, which
// have topics of their own. what is the text for the log.
func (h choreHealth) note(ctx context.Context, topic, what string, err error) {
	if err == nil {
		h.end(topic)
		return
	}
	if h.excuses(err) {
		return
	}

	databaseAnswers := time.Since(h.paused.answeredAt()) < pauseTrusted
	timedOut := gaveUpWaiting(err) || (errors.Is(err, context.Canceled) && errors.Is(ctx.Err(), context.DeadlineExceeded)) // see takeDue
	if blocked := h.blockedFor(topic, databaseAnswers && timedOut); blocked >= h.patience {
		err = fmt.Errorf("%w; no try has got through for %v: %s", err, blocked.Round(time.Second), blockedAdvice)
	} else if ctx.Err() != nil || outage(err) || lostConflict(err) {
		return
	}
	if h.set(topic, err) {
		h.log.Error(what, "error", err)
	}
}

// end removes a problem, and logs that if there was one.
func (h choreHealth) end(topic string) {
	if h.clear(topic) {
		h.log.Info("a problem of the worker has ended", "problem", topic)
	}
}

// gaveUpWaiting reports whether the worker or the database has ended the wait of a statement.
func gaveUpWaiting(err error) bool {
	switch sqlerror.StateOrNumber(err) {
	case "55P03", "1205": // a lock timeout
		return true
	}
	return errors.Is(err, yekbar.ErrInFlight) || (errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, broker.ErrOutage))
}
