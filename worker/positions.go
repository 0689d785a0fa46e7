package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/yekbar-go/yekbar"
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
)

// checkPositions returns ErrBehindBroker if the database was restored, or failed
// over, to an earlier moment. It reads the messages that were acknowledged after
// the stored position: each of them must have a claim.
func (w *Worker) checkPositions(ctx context.Context) error {
	if w.positioner == nil || w.positions == nil || w.operator == nil || w.config.TakesOver != "" {
		return nil
	}
	saved, err := w.positions.Positions(ctx, w.p.Name())
	if err != nil {
		return err
	}
	now, err := w.positioner.Positions(ctx)
	if err != nil {
		return err
	}
	if maps.Equal(saved, now) {
		return nil
	}
	look := positionsLook
	if len(saved) == 0 {
		look = firstLook
	}
	for m, err := range w.positioner.Acknowledged(ctx, saved, look) {
		if err != nil {
			return err
		}
		claim, err := w.p.Identify(m)
		if err != nil {
			continue // it has no usable ID, and is stored under another one
		}
		known, err := w.hasClaim(ctx, claim.MessageID)
		if err != nil {
			return err
		}
		if !known {
			return w.missingClaim(ctx, claim.MessageID, len(saved) > 0)
		}
	}
	return nil
}

// missingClaim returns an error that says what to do about an acknowledged
// message without a claim. ran says that the consumer ran before with this
// database. Only then is a rewind safe, because the database has the claims of
// the other messages.
func (w *Worker) missingClaim(ctx context.Context, id string, ran bool) error {
	former, err := w.handledUnder(ctx, id)
	switch {
	case err != nil:
		return err
	case former != "":
		return &yekbar.FormerNameError{Consumer: w.p.Name(), Former: former, MessageID: id}
	case !ran:
		return fmt.Errorf("%w: the broker counts message %q as acknowledged, but this database has no trace of the consumer. Did another program consume the subscription before? Say so in Config.TakesOver. Did this consumer have another name? Add it to Config.FormerNames. Was the database lost, or restored to a moment before the consumer's first start? Restore a later backup",
			yekbar.ErrBehindBroker, id)
	}
	return fmt.Errorf("%w: the broker counts message %q as acknowledged, but it has no claim: the database was probably restored, or failed over, to an earlier moment. Stop all workers of the consumer and have the broker deliver the later messages again; claims keep them from taking effect twice: yekbar rewind %s --broker URL --reason TEXT (if the consumer took the subscription over from another program, say so in Config.TakesOver instead)",
		yekbar.ErrBehindBroker, id, w.p.Name())
}

// savePosition stores how far the consumer has acknowledged, if that has changed. If the
// database went back to an earlier moment, it ends the worker. The positions stored before
// then show where messages are missing.
func (w *Worker) savePosition(ctx context.Context) {
	if w.gate.shut() != nil || w.wentBack != nil {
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
	w.noteChore(ctx, "positions", "how far the consumer has acknowledged can't be stored", err)
	if errors.Is(err, yekbar.ErrBehindBroker) {
		w.wentBack = fmt.Errorf("yekbar/worker: consumer %q: %w", w.p.Name(), err)
		w.endReceiving(w.wentBack)
	} else if err == nil {
		w.saved = now
	}
}
