package worker

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar/internal/text/plain"
)

// logStart logs that the worker has passed its checks. logStop logs its end, with its totals.
func (w *Worker) logStart(ctx context.Context) (logStop func()) {
	began, doing := time.Now(), "consuming"
	if w.performsEffects() {
		doing = "performing effects"
	}
	w.log.Info(doing, "subscription", w.caps.Subscription, "order", w.order, "concurrency", w.config.Concurrency, "batch", w.batchSize)

	return func() {
		s := w.Stats()
		w.log.Info("stopped "+doing, "why", plain.WhyStopped(ctx), "after", time.Since(began),
			"applied", s.Applied, "duplicates", s.Duplicates, "failures", s.Failed, "dead", s.SetAside)
	}
}
