package worker

import (
	"context"

	"github.com/yekbar-go/yekbar"
)

// prune deletes claims that are older than the retention. A pass that ends because the
// consumer doesn't run shows nothing about an earlier problem.
func (w *Worker) prune(ctx context.Context) {
	if err := w.pruner.Pass(ctx); err != nil || !w.heldUp() {
		w.noteChore(ctx, "prune", "old claims can't be deleted", err)
	}
}

// advanceWatermark moves the watermark, but only while the consumer runs. It reports whether
// claims may be deleted.
func (w *Worker) advanceWatermark(ctx context.Context) (mayPrune bool, err error) {
	if w.gate.shut() != nil {
		if !w.heldUp() {
			w.health.clear("retention") // no claims are added
		}
		return false, nil
	}
	w.noteChore(ctx, "retention", "deleting old claims doesn't keep up", w.pruner.Problem())
	ctx, end := w.watchPruning(ctx, "moving the watermark")
	defer end()
	return w.p.Retention() != yekbar.KeepForever, w.readWindow(ctx)
}

// watchPruning begins one request of a pass. It ends one whose connection seems dead.
func (w *Worker) watchPruning(ctx context.Context, what string) (limited context.Context, end func()) {
	w.health.watch("prune", what, w.patience())
	limited, cancel := context.WithTimeout(ctx, 10*w.patience())
	return limited, func() {
		cancel()
		w.health.unwatch("prune")
	}
}

// watchedPruning tells Health about each transaction, because a healthy pass can take hours.
type watchedPruning struct {
	yekbar.RetentionStore
	w *Worker
}

// Prune implements yekbar.RetentionStore.
func (p watchedPruning) Prune(ctx context.Context, consumer string, limit int) (n int, more bool, err error) {
	ctx, end := p.w.watchPruning(ctx, "deleting old claims")
	defer end()
	if n, more, err = p.RetentionStore.Prune(ctx, consumer, limit); err == nil && n > 0 {
		p.w.health.clear("prune")
	}
	return n, more, err
}
