package worker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/worker/internal/deploy"
	"github.com/yekbar-go/yekbar/worker/internal/health"
	"github.com/yekbar-go/yekbar/worker/internal/request"
	"github.com/yekbar-go/yekbar/worker/internal/restore"
)

// rememberCommit notes one applied message of a transaction. One is enough, because all
// its claims were committed together.
func (w *Worker) rememberCommit(jobs []*job, results []yekbar.BatchResult, began time.Time) {
	for i, r := range slices.Backward(results) {
		if r.Err == nil && !hasNoClaim(r.Result) && (r.Outcome == yekbar.Applied || r.Outcome == yekbar.Outdated) {
			v := &restore.Commit{ID: jobs[i].id, Began: began, Applied: !r.Ignored}
			if jobs[i].size > largestAhead || jobs[i].parked != nil {
				v.FreeMessage()
			}
			w.restore.Remember(v)
			return
		}
	}
}

// DatabaseLost implements handling.Watcher.
func (a *attempt) DatabaseLost() { a.w.restore.ConnectionLost() }

// savePosition stores how far the consumer has acknowledged, if that has changed. If the
// database went back to an earlier moment, it ends the worker. The positions stored before
// then show where messages are missing.
func (w *Worker) savePosition(ctx context.Context) {
	// A healthy worker's gate can stay shut for lack of messages, and yekbar recover waits for the position.
	if w.heldUp() || w.failure.Load() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, request.Timeout)
	defer cancel()
	err := w.restore.CheckAndSave(ctx)
	switch {
	case deploy.WasRenamed(err):
		w.fail(err)
	case errors.Is(err, yekbar.ErrBehindBroker):
		w.stopForLoss(ctx, err)
	default:
		w.health.Note(ctx, "positions", health.Texts["positions"], err)
	}
}

// stopForLoss ends the worker with an ErrBehindBroker of CheckCommits, and raises the alarm.
func (w *Worker) stopForLoss(ctx context.Context, err error) {
	w.health.Note(ctx, "positions", "the database has lost claims, so the worker stops", err)
	w.endReceiving(err) // at once, because the alarm may take time
	w.fail(errors.Join(err, w.restore.RaiseAlarm(ctx)))
}

// storeGapAtStop stores the gap of a worker that has run, after its last acknowledgement.
func (w *Worker) storeGapAtStop(ctx context.Context) {
	failure := w.failure.Load()
	lostClaims := failure != nil && errors.Is(*failure, yekbar.ErrBehindBroker)
	if lostClaims || restore.EndedByGap(ctx) {
		w.restore.StoreGap(ctx)
	}
}

// A restore under a running worker revives calls that were made already. The worker would
// repeat them before its next regular look for the witnesses. So it looks at once if it gets
// an old call after a pause. Calls that come in their order cost no query.

// unlessRevived returns the parked messages that may run. It puts the others back. Only poll calls it.
func (w *Worker) unlessRevived(ctx context.Context, hs []*yekbar.HeldMessage, leasedUntil time.Time) ([]*yekbar.HeldMessage, error) {
	if !w.performsEffects() || !w.restore.MayBeRevived(hs) {
		return hs, nil
	}
	err := w.restore.CheckCommits(ctx)
	if err == nil {
		return hs, nil
	}
	for _, h := range hs {
		if j := newParkedJob(h, leasedUntil); w.poller.take(j) {
			w.releaseParked(j)
		}
	}
	if errors.Is(err, yekbar.ErrBehindBroker) {
		w.stopForLoss(ctx, err)
		return nil, nil
	}
	return nil, err
}
