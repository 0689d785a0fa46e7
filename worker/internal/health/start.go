package health

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/parts/late"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// This file runs and watches the steps of a worker's start, before the first message.

const (
	// StartPatience is how long a step of a few statements may take before Health reports it.
	StartPatience = 15 * time.Second
	// LongStep is how long a step that reads many messages may take before Health reports it.
	LongStep = time.Minute
	// quickStepTimeout ends a step of a few statements, because its connection may be dead. The
	// step is then repeated. Its first try has only wait.FirstTry.
	quickStepTimeout = time.Minute
)

// UntilAnswered repeats a step while the database or the broker is unavailable, or while the step
// loses conflicts. The step must be safe to repeat, also after a COMMIT without an answer.
// UntilAnswered returns nil if ctx has ended.
func (m *Monitor) UntilAnswered(ctx context.Context, step func(context.Context) error) error {
	for failures := 1; ; failures++ {
		err := step(ctx)
		m.Unwatch("start")

		// Health names only the server at which the newest try has failed.
		server, otherServer := serverTopics(err)
		m.Clear(otherServer)

		switch {
		case err == nil || ctx.Err() != nil:
			m.Clear(server)
			return nil //nolint:nilerr // the worker is stopping, so an unfinished check doesn't matter

		case request.LostConflict(err):
			// A conflict is a problem only if it keeps coming back, or if it was a long wait.
			const isBlocked = true
			if m.noteBlocked(server, isBlocked) >= StartPatience || request.GaveUpWaiting(err) {
				m.Set(server, err)
			}
			m.log.Info("a step before the first message met another transaction; it is tried again", "error", err)

		case request.IsOutage(err):
			if m.Set(server, err) {
				m.log.Error("the "+server+" is unavailable; the worker waits for it before the first message", "error", err)
			}

		default:
			return fmt.Errorf("yekbar/worker: consumer %q: %w", m.consumer, err)
		}

		if !wait.For(ctx, late.Backoff.Pause(failures)) {
			return nil
		}
	}
}

// serverTopics returns the topic of the server that an error is about, and that of the other server.
func serverTopics(err error) (server, otherServer string) {
	if errors.Is(err, broker.ErrOutage) {
		return "broker", "database"
	}
	return "database", "broker"
}

// QuickStep wraps a step of a few statements for [Monitor.UntilAnswered]. The wrapped step is
// watched, and has a time limit.
func (m *Monitor) QuickStep(what string, step func(context.Context) error) func(context.Context) error {
	limit := wait.FirstTry
	return func(ctx context.Context) error {
		m.Watch("start", what, StartPatience)
		limited, cancel := context.WithTimeout(ctx, limit)
		defer cancel()

		err := step(limited)
		if err != nil && limited.Err() != nil {
			limit = quickStepTimeout
			return fmt.Errorf("%s: %w: %s", what, limited.Err(), BlockedAdvice)
		}
		return err
	}
}

// StartGoesOn notes that a long step has got an answer. The step's patience begins anew.
func (m *Monitor) StartGoesOn(what string, patience time.Duration) {
	m.Clear("database")
	m.Clear("broker")
	m.Watch("start", what, patience)
}

// StartWentOn returns when the running step began, or last got an answer.
func (m *Monitor) StartWentOn() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.steps["start"].began
}
