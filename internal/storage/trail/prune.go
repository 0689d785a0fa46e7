package trail

import (
	"context"
	"log/slog"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/gather"
	"github.com/yekbar-go/yekbar/internal/run/standstill"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/run/warning"
)

const (
	pruneEvery = time.Minute
	// pruneBatch is how many links one transaction deletes. Messages wait for it on SQLite.
	pruneBatch   = 500
	prunePause   = 20 * time.Millisecond
	pruneTimeout = 15 * time.Second
)

// StartPruning deletes old links every minute, until stop is called. It does nothing unless
// the store writes links. Any number of processes may do this at the same time.
func StartPruning(ctx context.Context, r Reader, log *slog.Logger) (stop func()) {
	if !r.WritesLinks() {
		return func() {}
	}
	return wait.Start(ctx, func(ctx context.Context) {
		var causes warning.Causes
		for wait.For(ctx, gather.UntilBeat(pruneEvery)) {
			err := prune(ctx, r)
			if err == nil || ctx.Err() != nil {
				causes = warning.Causes{}
			} else if !standstill.Of(ctx).Recovering() && causes.IsNew(err) {
				log.WarnContext(ctx, "old links between messages can't be deleted; it is tried again every minute", "error", err)
			}
		}
	})
}

// prune deletes all old links in small transactions. Messages get at least half of the time.
func prune(ctx context.Context, r Reader) error {
	for {
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, pruneTimeout)
		n, err := r.PruneLinks(limited, pruneBatch)
		cancel()
		if err != nil || n < pruneBatch || !wait.For(ctx, max(prunePause, time.Since(began))) {
			return err
		}
	}
}
