package health

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/operatorpause"
	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// Note takes the result of a chore, or of other work that no message waits for. A nil error ends
// the topic's problem. what is the text for the log.
func (m *Monitor) Note(ctx context.Context, topic, what string, err error) {
	if err == nil {
		m.End(topic)
		return
	}
	if m.Excuses(err) {
		return
	}

	// A try is blocked if it runs out of time while the database answers other queries.
	databaseAnswers := time.Since(m.operatorPause.AnsweredAt()) < operatorpause.AnswerLasts
	isBlocked := databaseAnswers && ranOutOfTime(ctx, err)
	blockedFor := m.noteBlocked(topic, isBlocked)

	switch {
	case blockedFor >= m.Patience:
		err = fmt.Errorf("%w; no try has got through for %v: %s", err, blockedFor.Round(time.Second), BlockedAdvice)
	case ctx.Err() != nil, request.LostConflict(err):
		return
	case request.IsOutage(err):
		// Outages have topics of their own.
		return
	}

	if m.Set(topic, err) {
		m.log.Error(what, "error", err)
	}
}

// ranOutOfTime reports whether a request has failed because of a time limit.
func ranOutOfTime(ctx context.Context, err error) bool {
	if request.GaveUpWaiting(err) {
		return true
	}

	// The query for due messages has a context of its own, which is cancelled after ctx has ended.
	return errors.Is(err, context.Canceled) && errors.Is(ctx.Err(), context.DeadlineExceeded)
}

// noteBlocked notes whether a try was blocked. It returns for how long every try of the topic has
// been blocked.
func (m *Monitor) noteBlocked(topic string, isBlocked bool) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()

	if !isBlocked {
		delete(m.blockedSince, topic)
		return 0
	}

	if m.blockedSince[topic].IsZero() {
		m.blockedSince[topic] = time.Now()
	}
	return time.Since(m.blockedSince[topic])
}
