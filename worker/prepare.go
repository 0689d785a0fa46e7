package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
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

// prepare makes the checks that must pass before the first message. While the
// database or the broker is unavailable, it waits.
func (w *Worker) prepare(ctx context.Context) error {
	if !w.performsEffects() {
		var cancel context.CancelFunc
		ctx, cancel = withLastLook(ctx)
		defer cancel()
	}

	for _, step := range []func(context.Context) error{
		w.quick("the check of the tables", w.checkStore),
		w.quick("the check of the rate limit", w.effects.rate.check),
		w.openSource,
		w.quick("the check of the settings", w.checkSettings), // before the wait, so that a refusal stops a rollout
		w.quick("the look for other consumers", w.checkRivals),
		w.quick("the look for a noted loss", w.reportLoss),
		w.quick("the check of the imported inbox", w.checkImportedInbox),
		w.register,
		w.quick("the look for a former name's pause", func(ctx context.Context) error { return w.effects.rate.inheritPause(ctx, w.config.FormerNames) }),
		w.quick("the look for a subscription that was created again", w.continueReplaced),
		w.checkPositionsOrYield,
		w.quick("moving the watermark", w.window.read),
		w.quick("storing the settings", w.storeSettings),
		w.quick("the look for other consumers", w.checkRivals),
		w.quick("reading the held keys", w.readKeys),
		w.quick("the look for a pause", w.resumeSelfPause),
		w.quick("the look for a pause", w.readPaused),
	} {
		if err := w.untilAnswered(ctx, step); err != nil || ctx.Err() != nil {
			return err
		}
	}

	w.warnOfDeletedClaims(ctx)
	w.warnOfInheritedQueue(ctx)
	close(w.prepared)
	return nil
}

// Prepared returns a channel that is closed when the checks before the first message have
// passed. One of them looks for a restored database, so start the workers of effects after it.
func (w *Worker) Prepared() <-chan struct{} { return w.prepared }

// quick returns a step of a few statements, which Health watches.
func (w *Worker) quick(what string, step func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		w.health.watch("start", what, startPatience)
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
func (w *Worker) startGoesOn(what string, patience time.Duration) {
	w.health.clear("database")
	w.health.clear("broker")
	w.health.watch("start", what, patience)
}

// untilAnswered repeats a step while the database or the broker is unavailable.
// Every step may be repeated, also after a COMMIT without an answer. It returns
// nil if ctx has ended.
func (w *Worker) untilAnswered(ctx context.Context, step func(context.Context) error) error {
	for failures := 1; ; failures++ {
		err := step(ctx)
		w.health.unwatch("start")
		down, up := "database", "broker"
		if errors.Is(err, broker.ErrOutage) {
			down, up = up, down
		}
		w.health.clear(up)
		switch {
		case err == nil || ctx.Err() != nil:
			w.health.clear(down)
			return nil //nolint:nilerr // the worker is stopping, so an unfinished check doesn't matter
		case lostConflict(err):
			if w.health.blockedFor(down, true) >= startPatience || gaveUpWaiting(err) {
				w.health.set(down, err)
			}
			w.log.Info("a step before the first message met another transaction; it is tried again", "error", err)
		case !outage(err):
			return fmt.Errorf("yekbar/worker: consumer %q: %w", w.p.Name(), err)
		case w.health.set(down, err):
			w.log.Error("the "+down+" is unavailable; the worker waits for it before the first message", "error", err)
		}
		if !wait.For(ctx, late.Backoff.Pause(failures)) {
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

// unanswered reports whether a request of the worker ended before the database could answer it,
// so that nothing follows from it. A lost lease and a stop cancel requests.
func unanswered(err error) bool {
	return outage(err) || lostConflict(err) || errors.Is(err, context.Canceled)
}

// checkStore has the consumer, or else its store, check the tables.
func (w *Worker) checkStore(ctx context.Context) error {
	if c, ok := yekbar.Find[yekbar.Checker](w.p); ok {
		return c.Check(ctx)
	}
	return nil
}

// openSource replaces the stand-in of a source whose broker was down at the start.
func (w *Worker) openSource(ctx context.Context) error {
	standIn, ok := w.source.(*late.Source)
	if !ok {
		return nil
	}
	if err := standIn.Problem(); err != nil { // before the try, which may take long
		w.health.set("broker", err)
	}
	source, err := standIn.Try(ctx)
	if err != nil {
		return err
	}
	return errors.Join(w.useSource(source), standIn.Accept())
}

// register stores which consumer reads which subscription, and moves the claims
// of former names.
func (w *Worker) register(ctx context.Context) error {
	if w.can.Registry == nil {
		return nil
	}
	w.health.watch("start", "the registration", startPatience)
	if err := w.findOtherConsumers(ctx); err != nil {
		return err
	}
	if err := w.awaitFormer(ctx); err != nil { // in this step, so that it looks again after an outage
		return err
	}
	if len(w.config.FormerNames) > 0 {
		w.health.watch("start", movingClaims, moveWithin)
	}
	return w.chores.naming.take(ctx, yekbar.Registration{Subscription: w.caps.Subscription, FormerNames: w.config.FormerNames})
}
