package worker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
)

// witness notes one applied message of a transaction. One is enough, because all
// its claims were committed together.
func (w *Worker) witness(jobs []*job, results []yekbar.BatchResult, began time.Time) {
	for i, r := range slices.Backward(results) {
		if r.Err == nil && !hasNoClaim(r.Result) && (r.Outcome == yekbar.Applied || r.Outcome == yekbar.Outdated) {
			v := &witness{id: jobs[i].id, began: began, applied: !r.Ignored}
			if jobs[i].size > largestAhead || jobs[i].parked != nil {
				v.freeMessage()
			}
			w.restore.remember(v)
			return
		}
	}
}

// DatabaseLost implements handling.Watcher.
func (a *attempt) DatabaseLost() { a.w.restore.connectionLost() }

// savePosition stores how far the consumer has acknowledged, if that has changed. If the
// database went back to an earlier moment, it ends the worker. The positions stored before
// then show where messages are missing.
func (w *Worker) savePosition(ctx context.Context) {
	// A healthy worker's gate can stay shut for lack of messages, and yekbar recover waits for the position.
	if w.heldUp() || w.failure.Load() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	err := w.restore.checkAndSave(ctx)
	switch {
	case wasRenamed(err):
		w.fail(err)
	case errors.Is(err, yekbar.ErrBehindBroker):
		w.stopForLoss(ctx, err)
	default:
		w.health.note(ctx, "positions", problemTexts["positions"], err)
	}
}

// stopForLoss ends the worker with an ErrBehindBroker of checkWitnesses, and raises the alarm.
func (w *Worker) stopForLoss(ctx context.Context, err error) {
	w.health.note(ctx, "positions", "the database has lost claims, so the worker stops", err)
	w.endReceiving(err) // at once, because the alarm may take time
	w.fail(errors.Join(err, w.restore.raiseAlarm(ctx)))
}

// storeGapAtStop stores the gap of a worker that has run, after its last acknowledgement.
func (w *Worker) storeGapAtStop(ctx context.Context) {
	failure := w.failure.Load()
	lostClaims := failure != nil && errors.Is(*failure, yekbar.ErrBehindBroker)
	if lostClaims || endedByGap(ctx) {
		w.restore.storeGap(ctx)
	}
}
