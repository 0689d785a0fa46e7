package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
)

// note reports the result of work that no message waits for. It leaves out outages, which
// have topics of their own. what is the text for the log.
func (p *problems) note(ctx context.Context, topic, what string, err error) {
	if err == nil {
		p.end(topic)
		return
	}
	if p.excuses(err) {
		return
	}

	databaseAnswers := time.Since(p.paused.answeredAt()) < pauseTrusted
	timedOut := gaveUpWaiting(err) || (errors.Is(err, context.Canceled) && errors.Is(ctx.Err(), context.DeadlineExceeded)) // see takeDue
	if blocked := p.blockedFor(topic, databaseAnswers && timedOut); blocked >= p.patience {
		err = fmt.Errorf("%w; no try has got through for %v: %s", err, blocked.Round(time.Second), blockedAdvice)
	} else if ctx.Err() != nil || outage(err) || lostConflict(err) {
		return
	}
	if p.set(topic, err) {
		p.log.Error(what, "error", err)
	}
}

// end removes a problem, and logs that if there was one.
func (p *problems) end(topic string) {
	if p.clear(topic) {
		p.log.Info("a problem of the worker has ended", "problem", topic)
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
