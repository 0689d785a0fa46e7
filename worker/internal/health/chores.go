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

// End removes a problem, and logs that if there was one.
func (p *Monitor) End(topic string) {
	if p.Clear(topic) {
		p.log.Info("a problem of the worker has ended", "problem", topic)
	}
}
