package worker

import (
	"context"
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/wait"
)

// prepare makes the checks that must pass before the first message. While the
// database or the broker is unavailable, it waits.
func (w *Worker) prepare(ctx context.Context) error {
	for _, step := range []func(context.Context) error{
		w.checkStore,
		w.checkRate,
		w.checkSettings, // before the wait, so that a refusal stops a rollout
		w.checkRivals,
		w.reportLoss,
		w.register,
		w.checkPositions,
		w.readWindow,
		w.storeSettings,
		w.checkRivals,
		w.readKeys,
		w.resumeSelfPause,
		w.readPaused,
	} {
		if err := w.untilAnswered(ctx, step); err != nil || ctx.Err() != nil {
			return err
		}
	}
	close(w.prepared)
	return nil
}

// Prepared returns a channel that is closed when the checks before the first message have
// passed. One of them looks for a restored database, so start the workers of effects after it.
func (w *Worker) Prepared() <-chan struct{} { return w.prepared }

// untilAnswered repeats a step while the database or the broker is unavailable.
// Every step may be repeated, also after a COMMIT without an answer. It returns
// nil if ctx has ended.
func (w *Worker) untilAnswered(ctx context.Context, step func(context.Context) error) error {
	for failures := 1; ; failures++ {
		err := step(ctx)
		switch {
		case err == nil || ctx.Err() != nil:
			w.health.clear("database")
			return nil //nolint:nilerr // the worker is stopping, so an unfinished check doesn't matter
		case lostConflict(err):
			w.log.Info("a step before the first message met another transaction; it is tried again", "error", err)
		case !outage(err):
			return fmt.Errorf("yekbar/worker: consumer %q: %w", w.p.Name(), err)
		case w.health.set("database", err):
			w.log.Error("the database or the broker is unavailable; the worker waits for it before the first message", "error", err)
		}
		if !wait.For(ctx, probeBackoff.Pause(failures)) {
			return nil
		}
	}
}

// outage reports whether the database or the broker is unavailable, or too slow: a lock on
// a table can keep any query waiting. It judges the worker's own requests. For the error
// of an attempt use unavailable: a handler's timeout is no outage.
func outage(err error) bool {
	return errors.Is(err, yekbar.ErrUnavailable) || errors.Is(err, yekbar.ErrCommitUnknown) || errors.Is(err, broker.ErrOutage) ||
		errors.Is(err, context.DeadlineExceeded) || errors.Is(err, yekbar.ErrInFlight)
}

// lostConflict reports whether a transaction failed because of another one. On a cluster
// with several writers that is normal, and the next try succeeds.
func lostConflict(err error) bool { return errors.Is(err, yekbar.ErrTransient) }

// checkStore has the consumer, or else its store, check the tables.
func (w *Worker) checkStore(ctx context.Context) error {
	if c, ok := yekbar.Find[yekbar.Checker](w.p); ok {
		return c.Check(ctx)
	}
	return nil
}

// register stores which consumer reads which subscription, and moves the claims
// of former names.
func (w *Worker) register(ctx context.Context) error {
	if w.registry == nil {
		return nil
	}
	if err := w.findOtherConsumers(ctx); err != nil {
		return err
	}
	if err := w.awaitFormer(ctx); err != nil { // in this step, so that it looks again after an outage
		return err
	}
	return w.takeName(ctx, yekbar.Registration{Subscription: w.caps.Subscription, FormerNames: w.config.FormerNames})
}
