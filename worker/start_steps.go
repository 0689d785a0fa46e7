package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/parts/late"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

const (
	// startPatience is how long a few statements of the start may take before Health reports them.
	startPatience = 15 * time.Second
	// longStep is that time for a step that reads many messages. A quick one is repeated after it,
	// because its connection may be dead.
	longStep = time.Minute
)

// quick returns a step of a few statements, which Health watches.
func (p *problems) quick(what string, step func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		p.watch("start", what, startPatience)
		limited, cancel := context.WithTimeout(ctx, longStep)
		defer cancel()
		err := step(limited)
		if err != nil && limited.Err() != nil {
			return fmt.Errorf("%s: %w: %s", what, limited.Err(), blockedAdvice)
		}
		return err
	}
}

// startGoesOn notes that a long step has got an answer.
func (p *problems) startGoesOn(what string, patience time.Duration) {
	p.clear("database")
	p.clear("broker")
	p.watch("start", what, patience)
}

// untilAnswered repeats a step while the database or the broker is unavailable.
// Every step may be repeated, also after a COMMIT without an answer. It returns
// nil if ctx has ended.
func (p *problems) untilAnswered(ctx context.Context, step func(context.Context) error) error {
	for failures := 1; ; failures++ {
		err := step(ctx)
		p.unwatch("start")
		down, up := "database", "broker"
		if errors.Is(err, broker.ErrOutage) {
			down, up = up, down
		}
		p.clear(up)
		switch {
		case err == nil || ctx.Err() != nil:
			p.clear(down)
			return nil //nolint:nilerr // the worker is stopping, so an unfinished check doesn't matter
		case lostConflict(err):
			if p.blockedFor(down, true) >= startPatience || gaveUpWaiting(err) {
				p.set(down, err)
			}
			p.log.Info("a step before the first message met another transaction; it is tried again", "error", err)
		case !outage(err):
			return fmt.Errorf("yekbar/worker: consumer %q: %w", p.consumer, err)
		case p.set(down, err):
			p.log.Error("the "+down+" is unavailable; the worker waits for it before the first message", "error", err)
		}
		if !wait.For(ctx, late.Backoff.Pause(failures)) {
			return nil
		}
	}
}
