package httpkey

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/prune"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/trail"
)

var (
	slowPruning   = yekbar.Warning{Text: "deleting old idempotency keys doesn't keep up", Mend: "give the database more capacity, unless you have just lowered Retention"}
	failedPruning = yekbar.Warning{Text: "old idempotency keys can't be deleted", Mend: "repair the error in the log; the handler tries again every minute"}
)

// Run deletes keys that are older than Config.Retention, with their answers, until
// ctx ends. Run it in at least one process; several don't disturb each other.
// Without it, keys are kept for ever.
//
// It also deletes the claims of the consumer NAME/used-keys, 30 days after their keys. They
// give the effects and outbox messages of a key that comes again new IDs.
//
// While it runs, the handler writes its figures also without requests, and a last time at
// the end. See Config.NoMinutes.
//
// A Handler is a worker.Runner, so worker.RunAll can run it beside your workers. If
// the database is unavailable, Run logs that and tries again a minute later. It also
// warns while deleting has not caught up for an hour.
func (h *Handler[Tx]) Run(ctx context.Context) error {
	store := h.can.Retention
	if store == nil {
		return fmt.Errorf("yekbar/httpkey: handler %q: %T can't delete old keys: %w", h.consumer.Name(), h.store, yekbar.ErrUnsupported)
	}
	defer h.figures.writer.Start(ctx)()
	defer trail.StartPruning(ctx, h.can.Links, h.config.Logger)()
	keys, marks := &prune.Pruner{Store: store, Consumer: h.consumer.Name()}, &prune.Pruner{Store: store, Consumer: h.marksName()}
	for _, p := range []*prune.Pruner{keys, marks} {
		p.Advance = func(ctx context.Context) (mayPrune bool, err error) {
			if err := p.Problem(); err != nil {
				h.warnings.Raise(h.config.Logger, slowPruning, "handler", h.consumer.Name(), "error", err)
			}
			return h.advanceWatermarks(ctx, store)
		}
	}
	for {
		err := keys.Pass(ctx)
		if err == nil {
			err = marks.Pass(ctx)
		}
		if err != nil && ctx.Err() == nil {
			h.warnings.Raise(h.config.Logger, failedPruning, "handler", h.consumer.Name(), "error", err)
		} else {
			h.warnings.Clear(failedPruning)
		}
		if keys.Problem() == nil && marks.Problem() == nil {
			h.warnings.Clear(slowPruning)
		}
		if !wait.For(ctx, prune.Every) {
			return nil
		}
	}
}

// advanceWatermarks moves the watermarks of the keys and of the used keys together, so that a
// long pass through one doesn't leave the other behind.
func (h *Handler[Tx]) advanceWatermarks(ctx context.Context, store yekbar.RetentionStore) (mayPrune bool, err error) {
	keep := h.config.Retention
	if _, err := store.Watermark(ctx, h.consumer.Name(), keep); err != nil || keep == yekbar.KeepForever {
		return false, err
	}
	_, err = store.Watermark(ctx, h.marksName(), max(keep, keep+markRetention))
	return true, err
}
