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

// This file connects a running worker with package restore, which explains how a restored
// database is noticed. The check at the start is Worker.checkForRestore.

// claimsLast reports whether a claim that vanishes is the sign of a restore. The claim of a timer is
// parked again by Set, and deleted by Cancel.
func (w *Worker) claimsLast() bool { return !w.firesTimers() }

// rememberCommit remembers one claim that the transaction has committed. If that claim vanishes,
// the database has lost commits. One is enough, because all were committed together.
func (w *Worker) rememberCommit(jobs []*job, results []yekbar.BatchResult, began time.Time) {
	if !w.claimsLast() {
		return
	}

	for i, r := range slices.Backward(results) {
		isNew := r.Outcome == yekbar.Applied || r.Outcome == yekbar.Outdated
		wroteClaim := r.Err == nil && isNew && !hasNoClaim(r.Result)
		if !wroteClaim {
			continue
		}

		// The function j.id keeps the whole job in memory, which is fine only for a small one.
		// The size of a parked message is not known.
		j := jobs[i]
		commit := &restore.Commit{ID: j.id, Began: began, Applied: !r.Ignored}
		if j.size > largestAhead || j.parked != nil {
			commit.FreeMessage()
		}
		w.restore.Remember(commit)
		return
	}
}

// DatabaseLost implements handling.Watcher.
func (a *attempt) DatabaseLost() {
	a.w.restore.ConnectionLost()

	// Each further try of a silent database would take as long, and hold up the shutdown.
	const longWait = 5 * time.Second
	databaseIsSilent := time.Since(a.began) >= longWait+time.Duration(a.handlerNanos.Load())
	if databaseIsSilent && a.w.stopped() {
		a.cancel(request.ErrShutdown)
	}
}

// checkCommitsAndSavePositions checks that the remembered commits are still in the database, and
// then stores how far the consumer has acknowledged. If a commit is gone, it ends the worker
// instead. The positions that were stored before then show where messages are missing.
func (w *Worker) checkCommitsAndSavePositions(ctx context.Context) {
	// A tripped breaker alone is no reason to skip this. It can stay tripped for lack of
	// messages, and yekbar recover waits for the position.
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
		w.stopForLostCommits(ctx, err)
	default:
		w.health.Note(ctx, "positions", health.Texts["positions"], err)
	}
}

// stopForLostCommits ends a worker whose database has lost commits. Its alarm pauses all effects.
func (w *Worker) stopForLostCommits(ctx context.Context, err error) {
	w.health.Note(ctx, "positions", "the database has lost claims, so the worker stops", err)

	// Receiving ends first, because storing the alarm may take time.
	w.endReceiving(err)
	w.fail(errors.Join(err, w.restore.RaiseAlarm(ctx)))
}

// storeGapAtStop stores how far the broker is ahead of the database, if this worker or another
// one of its process has found claims missing. It runs after the last acknowledgement.
func (w *Worker) storeGapAtStop(ctx context.Context) {
	failure := w.failure.Load()
	lostClaims := failure != nil && errors.Is(*failure, yekbar.ErrBehindBroker)
	if lostClaims || restore.EndedByGap(ctx) {
		w.restore.StoreGap(ctx)
	}
}

// unlessRevived returns the parked messages that poll has taken, if they may run. Otherwise it
// puts them back.
//
// A restore under a running worker revives effects whose calls were made already. The worker would
// repeat those calls before its next regular check. So it checks at once if it gets an old effect
// after a time without commits. Effects that come in their order cost no query.
func (w *Worker) unlessRevived(ctx context.Context, taken []*yekbar.HeldMessage, leasedUntil time.Time) ([]*yekbar.HeldMessage, error) {
	if !w.performsEffects() || !w.restore.MayBeRevived(taken) {
		return taken, nil
	}
	err := w.restore.CheckCommits(ctx)
	if err == nil {
		return taken, nil
	}

	w.putBack(taken, leasedUntil)
	if errors.Is(err, yekbar.ErrBehindBroker) {
		w.stopForLostCommits(ctx, err)
		return nil, nil
	}
	return nil, err
}
