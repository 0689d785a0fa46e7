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

const (
	// StartPatience is how long a few statements of the start may take before Health reports them.
	StartPatience = 15 * time.Second
	// LongStep is that time for a step that reads many messages. A quick one is repeated after it,
	// because its connection may be dead.
	LongStep = time.Minute
)

// QuickStep returns a step of a few statements, which Health watches.
func (p *Monitor) QuickStep(what string, step func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		p.Watch("start", what, StartPatience)
		limited, cancel := context.WithTimeout(ctx, LongStep)
		defer cancel()
		err := step(limited)
		if err != nil && limited.Err() != nil {
			return fmt.Errorf("%s: %w: %s", what, limited.Err(), BlockedAdvice)
		}
		return err
	}
}

// StartGoesOn notes that a long step has got an answer.
func (p *Monitor) StartGoesOn(what string, patience time.Duration) {
	p.Clear("database")
	p.Clear("broker")
	p.Watch("start", what, patience)
}

// UntilAnswered repeats a step while the database or the broker is unavailable.
// Every step may be repeated, also after a COMMIT without an answer. It returns
// nil if ctx has ended.
func (p *Monitor) UntilAnswered(ctx context.Context, step func(context.Context) error) error {
	for failures := 1; ; failures++ {
		err := step(ctx)
		p.Unwatch("start")
		down, up := "database", "broker"
		if errors.Is(err, broker.ErrOutage) {
			down, up = up, down
		}
		p.Clear(up)
		switch {
		case err == nil || ctx.Err() != nil:
			p.Clear(down)
			return nil //nolint:nilerr // the worker is stopping, so an unfinished check doesn't matter
		case request.LostConflict(err):
			if p.blockedFor(down, true) >= StartPatience || request.GaveUpWaiting(err) {
				p.Set(down, err)
			}
			p.log.Info("a step before the first message met another transaction; it is tried again", "error", err)
		case !request.IsOutage(err):
			return fmt.Errorf("yekbar/worker: consumer %q: %w", p.consumer, err)
		case p.Set(down, err):
			p.log.Error("the "+down+" is unavailable; the worker waits for it before the first message", "error", err)
		}
		if !wait.For(ctx, late.Backoff.Pause(failures)) {
			return nil
		}
	}
}
