package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/survey"
)

const (
	// positionsEvery is how often the worker stores how far the consumer has
	// acknowledged.
	positionsEvery = 2 * time.Second
	// positionsLook is the largest number of acknowledged messages of each
	// partition that are checked at the start. A fast consumer handles fewer
	// in positionsEvery.
	positionsLook = 20_000
	// firstLook is that number if no position is stored.
	firstLook = 1000

	lookingForRestore = "the look for a restored database"
)

// checkPositions returns ErrBehindBroker if the database was restored, or failed
// over, to an earlier moment. It reads the messages that were acknowledged after
// the stored position: each of them must have a claim.
func (w *Worker) checkPositions(ctx context.Context) error {
	if !w.seesAcknowledged() {
		return nil
	}
	w.health.watch("start", lookingForRestore, startPatience)
	saved, err := w.positions.Positions(ctx, w.p.Name())
	if err != nil {
		return err
	}
	watermark, err := survey.Watermark(ctx, w.operator, w.p.Name())
	if err != nil {
		return err
	}
	w.health.watch("start", lookingForRestore, longStep)
	ctx = broker.WithWatermark(ctx, watermark) // a waiting message can hold the position back for so long
	if w.config.TakesOver != "" {
		w.logHiddenGap(ctx, saved)
		return nil
	}
	id, err := w.firstUnclaimed(ctx, saved)
	if err != nil || id == "" {
		return err
	}
	former, err := w.handledUnder(ctx, id)
	if err == nil {
		err = w.confirmName(ctx) // a rename may have taken the claims just now
	}
	switch {
	case err != nil:
		return err
	case former != "":
		return &yekbar.FormerNameError{Consumer: w.p.Name(), Former: former, MessageID: id}
	case len(saved) == 0: // a rewind is not safe: the database lacks the claims of all messages
		return fmt.Errorf("%w: the broker counts message %q as acknowledged, but this database has no trace of the consumer. Did another program consume the subscription before? Say so in Config.TakesOver. Did this consumer have another name? Add it to Config.FormerNames. Was the database restored to a moment before the consumer's first start? Restore a later backup, or run yekbar recover",
			yekbar.ErrBehindBroker, id)
	}
	return w.explainGap(ctx, id, saved)
}

// firstUnclaimed returns a message without a claim that was acknowledged after saved, or "".
func (w *Worker) firstUnclaimed(ctx context.Context, saved map[string]string) (string, error) {
	now, err := w.positioner.Positions(ctx)
	if err != nil || maps.Equal(saved, now) {
		return "", err
	}
	look := positionsLook
	if len(saved) == 0 {
		look = firstLook
	}
	isStored := w.storedFunc(ctx)
	for k, err := range w.acknowledged(ctx, saved, look) {
		if err != nil {
			return "", err
		}
		w.startGoesOn(lookingForRestore, longStep)
		if known, err := isStored(k); err != nil || !known {
			return k.id, err
		}
	}
	return "", nil
}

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
