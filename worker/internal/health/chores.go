package health

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/operatorpause"
	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// Note reports the result of work that no message waits for. It leaves out outages, which
// have topics of their own. what is the text for the log.
func (p *Monitor) Note(ctx context.Context, topic, what string, err error) {
	if err == nil {
		p.End(topic)
		return
	}
	if p.Excuses(err) {
		return
	}

	databaseAnswers := time.Since(p.paused.AnsweredAt()) < operatorpause.AnswerLasts
	timedOut := request.GaveUpWaiting(err) || (errors.Is(err, context.Canceled) && errors.Is(ctx.Err(), context.DeadlineExceeded)) // see takeDue
	if blocked := p.blockedFor(topic, databaseAnswers && timedOut); blocked >= p.Patience {
		err = fmt.Errorf("%w; no try has got through for %v: %s", err, blocked.Round(time.Second), BlockedAdvice)
	} else if ctx.Err() != nil || request.IsOutage(err) || request.LostConflict(err) {
		return
	}
	if p.Set(topic, err) {
		p.log.Error(what, "error", err)
	}
}

// blockedFor notes whether a try of a chore has run out of time. It returns for how long all have.
func (p *Monitor) blockedFor(topic string, blocked bool) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !blocked {
		delete(p.blocked, topic)
		return 0
	}
	if p.blocked[topic].IsZero() {
		p.blocked[topic] = time.Now()
	}
	return time.Since(p.blocked[topic])
}
