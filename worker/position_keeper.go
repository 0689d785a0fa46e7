package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
)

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
	var now map[string]string
	var err error
	if w.positioner != nil {
		now, err = w.positioner.Positions(ctx)
	}
	if err == nil {
		err = w.checkWitnesses(ctx, w.saved, now) // after the broker was asked
	}
	if err == nil && w.positions != nil && !maps.Equal(now, w.saved) {
		err = w.positions.SavePositions(ctx, w.p.Name(), now)
	}
	switch {
	case wasRenamed(err):
		w.fail(err)
	case errors.Is(err, yekbar.ErrBehindBroker):
		w.stopForLoss(ctx, err)
	case err == nil:
		w.health.clear("positions")
		w.saved = now
	default:
		w.noteChore(ctx, "positions", problemTexts["positions"], err)
	}
}

// stopForLoss ends the worker with an ErrBehindBroker of checkWitnesses, and raises the alarm.
func (w *Worker) stopForLoss(ctx context.Context, err error) {
	w.noteChore(ctx, "positions", "the database has lost claims, so the worker stops", err)
	w.endReceiving(err) // at once, because the alarm may take time
	w.fail(errors.Join(err, w.raiseAlarm(ctx)))
}

// checkWitnesses returns ErrBehindBroker if the database lacks a claim that this
// worker has committed. before are the broker's positions at the last successful
// check, now are the present ones.
func (w *Worker) checkWitnesses(ctx context.Context, before, now map[string]string) error {
	if w.operator == nil {
		return nil
	}
	id, err := w.witnesses.firstMissing(func(id string, v *witness) (bool, error) { return w.claimIsMissing(ctx, id, v) })
	if err != nil || id == "" {
		return err
	}
	if err := w.confirmName(ctx); wasRenamed(err) || outage(err) || lostConflict(err) {
		return err // the claim has moved, or may have
	}
	return fmt.Errorf("%w: this worker has committed the claim of message %q, and the claim is gone: the database was restored, or failed over, to an earlier moment. %s",
		yekbar.ErrBehindBroker, id, w.rewindAdvice(ctx, before, now))
}

// claimIsMissing reports whether a claim is gone although neither retention nor
// an operator has deleted it.
func (w *Worker) claimIsMissing(ctx context.Context, id string, v *witness) (bool, error) {
	if c, known, err := w.findClaim(ctx, id); known && (!v.applied || c.State == yekbar.StateApplied) || err != nil {
		return false, err
	}
	if w.retention != nil {
		if err := w.readWindow(ctx); err != nil {
			return false, err
		}
		watermark, now, _ := w.window.now()
		v.deleted = now.Add(-time.Since(v.began)).Before(watermark)
	}
	if v.deleted {
		return false, nil
	}
	var err error
	v.deleted, err = w.wasForgotten(ctx, id)
	return !v.deleted && err == nil, err
}

// rewindAdvice says how the lost messages are delivered again. Of two positions it names
// the earlier one. The database's is too late if another worker has stored one since the
// failover. This worker's is too late if the database has lost that one too.
func (w *Worker) rewindAdvice(ctx context.Context, before, now map[string]string) string {
	if w.performsEffects() {
		return "Stop all workers, and run yekbar recover"
	}
	if w.positioner == nil {
		return "This broker can't deliver acknowledged messages again: stop all workers, run yekbar recover, and have their senders send them again. Claims keep them from taking effect twice"
	}
	stored, doubt := before, ""
	if w.positions != nil {
		var err error
		if stored, err = w.positions.Positions(ctx, w.p.Name()); err != nil {
			stored, doubt = before, " (the database's own positions could not be read: if --dry-run without --to shows earlier ones, use those)"
		}
	}
	to := map[string]string{}
	for partition, at := range stored {
		if own, ok := before[partition]; ok && isEarlier(own, at) {
			at = own
		}
		if at != now[partition] {
			to[partition] = at
		}
	}
	return w.recoverAdvice(to) + doubt
}

// recoverAdvice names the commands that go back to positions, by default to the stored ones.
func (w *Worker) recoverAdvice(to map[string]string) string {
	var positions []string
	for _, partition := range slices.Sorted(maps.Keys(to)) {
		positions = append(positions, partition+"="+to[partition])
	}
	forAll, forOne := "", ""
	if list := strings.Join(positions, ";"); list != "" {
		forAll, forOne = fmt.Sprintf(" --to='%s:%s'", w.p.Name(), list), fmt.Sprintf(" --to '%s'", list)
	}
	return fmt.Sprintf("Stop all workers, and run: yekbar recover --reason TEXT --broker URL%s (see its --help). If you have no effects, it is enough that the broker delivers the later messages again; claims keep them from taking effect twice: yekbar rewind %s --broker URL%s --reason TEXT",
		forAll, w.p.Name(), forOne)
}

// isEarlier compares positions that are a number, or numbers with "-" between them.
func isEarlier(a, b string) bool {
	return slices.CompareFunc(strings.Split(a, "-"), strings.Split(b, "-"), func(x, y string) int {
		return cmp.Or(cmp.Compare(len(x), len(y)), cmp.Compare(x, y))
	}) < 0
}
