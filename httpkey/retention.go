package httpkey

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/prune"
	"github.com/yekbar-go/yekbar/internal/run/gather"
	"github.com/yekbar-go/yekbar/internal/run/standstill"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
)

var (
	slowPruning   = yekbar.Warning{Text: "deleting old idempotency keys doesn't keep up", Mend: "give the database more capacity, unless you have just lowered Retention"}
	failedPruning = yekbar.Warning{Text: "old idempotency keys can't be deleted", Mend: "repair the error in the log; the handler tries again every minute"}
)

// Run deletes keys that are older than Config.Retention, with their answers, until
// ctx ends. Run it in at least one process; several don't disturb each other.
// Without it, keys are kept for ever.
//
// If a consumer or an effect of another service has the handler's name, its claims and the keys
// can't be told apart. Run then keeps both for the longer of the two retentions.
//
// It also deletes the claims of the consumer NAME/used-keys, 30 days after their keys. They
// give the effects and outbox messages of a key that comes again new IDs.
//
// While it runs, the handler writes its figures also without requests, and a last time at
// the end. See Config.NoMinutes.
//
// A Handler is a worker.Runner, so worker.RunAll can run it beside your workers. If
// deleting fails, Run tries again a minute later, and warns unless the cause is an outage. It also
// warns while deleting has not caught up for an hour, or for a thirtieth of the retention
// if that is longer.
func (h *Handler[Tx]) Run(ctx context.Context) error {
	process := standstill.Of(ctx)
	defer process.Start(h.config.Logger)()
	defer h.figures.writer.Start(ctx)()
	defer trail.StartPruning(ctx, h.backend.Trail(), h.config.Logger)()

	keys, marks := h.newPruners()
	for {
		err := keys.Pass(ctx)
		if err == nil {
			err = marks.Pass(ctx)
		}
		switch {
		case err == nil || ctx.Err() != nil:
			h.warnings.Clear(failedPruning)
		case process.Recovering(), errors.Is(err, yekbar.ErrUnavailable): // the log has these already
		default:
			h.warnings.Raise(h.config.Logger, failedPruning, "handler", h.consumer.Name(), "error", err)
		}
		if keys.Problem() == nil && marks.Problem() == nil {
			h.warnings.Clear(slowPruning)
		}
		if !wait.For(ctx, gather.UntilBeat(prune.Every)) {
			return nil
		}
	}
}

// newPruners returns the pruners of the keys and of the used keys. Each moves both watermarks, so
// that a long pass through one kind doesn't leave the other behind.
func (h *Handler[Tx]) newPruners() (keys, marks *prune.Pruner) {
	store := insistingStore{h.backend}
	keys = &prune.Pruner{Store: store, Consumer: h.consumer.Name()}
	marks = &prune.Pruner{Store: store, Consumer: h.marksName()}

	var movedAt time.Time
	advance := func(ctx context.Context) (mayPrune bool, err error) {
		if err := cmp.Or(keys.Problem(), marks.Problem()); err != nil {
			h.warnings.Raise(h.config.Logger, slowPruning, "handler", h.consumer.Name(), "error", err)
		}

		if time.Since(movedAt) < prune.JustNow {
			return keys.Retention != yekbar.KeepForever, nil
		}

		keep, err := h.retentionOfName(ctx)
		if err != nil {
			return false, err
		}
		keys.Retention = keep
		marks.Retention = max(keep, keep+markRetention)

		mayPrune = keep != yekbar.KeepForever
		_, err = store.Watermark(ctx, keys.Consumer, keys.Retention)
		if err == nil && mayPrune {
			_, err = store.Watermark(ctx, marks.Consumer, marks.Retention)
		}
		if err == nil {
			movedAt = time.Now()
		}
		return mayPrune, err
	}
	keys.Advance = advance
	marks.Advance = advance
	return keys, marks
}

// retentionOfName returns how long the claims under the handler's name must be kept. A worker with
// the same name may start at any time, so its stored retention is read before each move of the
// watermark.
func (h *Handler[Tx]) retentionOfName(ctx context.Context) (time.Duration, error) {
	var stored map[string]settings.Settings
	err := wait.Insist(ctx, func(ctx context.Context) (err error) {
		stored, _, err = h.backend.ReadSettings(ctx)
		return err
	})
	if err != nil {
		return 0, err
	}

	if worker := stored[h.consumer.Name()]; worker.KeepsLongerThan(h.config.Retention) {
		return worker.Retention, nil
	}
	return h.config.Retention, nil
}

// An insistingStore repeats a request that gets no answer. Otherwise one connection that has gone
// silent would stop the pruning.
type insistingStore struct {
	storage.Backend
}

func (s insistingStore) Watermark(ctx context.Context, consumer string, retention time.Duration) (w storage.Window, err error) {
	err = wait.Insist(ctx, func(ctx context.Context) (err error) {
		w, err = s.Backend.Watermark(ctx, consumer, retention)
		return err
	})
	return w, err
}

func (s insistingStore) Prune(ctx context.Context, consumer string, limit int) (n int, more bool, err error) {
	err = wait.Insist(ctx, func(ctx context.Context) (err error) {
		n, more, err = s.Backend.Prune(ctx, consumer, limit)
		return err
	})
	return n, more, err
}

func (s insistingStore) PruneRests(ctx context.Context, consumer string, retention time.Duration) (rests bool, err error) {
	err = wait.Insist(ctx, func(ctx context.Context) (err error) {
		rests, err = s.Backend.PruneRests(ctx, consumer, retention)
		return err
	})
	return rests, err
}
