package worker

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/messageids"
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
	if !w.seesAcknowledged() {
		return nil
	}
	saved, err := w.positions.Positions(ctx, w.p.Name())
	if err != nil {
		return err
	}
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

func (w *Worker) seesAcknowledged() bool {
	return w.positioner != nil && w.positions != nil && w.operator != nil
}

// acknowledged is Positioner.Acknowledged with the keys of claims. It leaves out messages
// without a usable ID, which are stored under another one.
func (w *Worker) acknowledged(ctx context.Context, from map[string]string, limit int) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for m, err := range w.positioner.Acknowledged(ctx, from, limit) {
			if err != nil {
				yield("", err)
				return
			}
			if claim, err := w.p.Identify(m); err == nil && !yield(claim.MessageID, nil) {
				return
			}
		}
	}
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
	for id, err := range w.acknowledged(ctx, saved, look) {
		if err != nil {
			return "", err
		}
		if known, err := isStored(id); err != nil || !known {
			return id, err
		}
	}
	return "", nil
}

// storedFunc returns a function that reports whether the database has a message. One that was
// held while Config.ID failed has no claim under the ID that it has now.
func (w *Worker) storedFunc(ctx context.Context) func(id string) (bool, error) {
	held := sync.OnceValues(func() (map[string]bool, error) {
		ids := map[string]bool{}
		for h, err := range w.operator.Held(ctx, yekbar.HeldFilter{Consumer: w.p.Name(), Limit: positionsLook}) {
			if err != nil {
				return nil, err
			}
			if !strings.HasPrefix(h.MessageID, messageids.HashPrefix) { // see yekbar.HeldID
				continue
			}
			if claim, err := w.p.Identify(&h.Message); err == nil {
				ids[claim.MessageID] = true
			}
		}
		return ids, nil
	})
	return func(id string) (bool, error) {
		if known, err := w.hasClaim(ctx, id); known || err != nil {
			return known, err
		}
		ids, err := held()
		return ids[id], err
	}
}

// savePosition stores how far the consumer has acknowledged, if that has changed. If the
// database went back to an earlier moment, it ends the worker. The positions stored before
// then show where messages are missing.
func (w *Worker) savePosition(ctx context.Context) {
	if w.gate.shut() != nil || w.failure.Load() != nil {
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
	switch {
	case wasRenamed(err):
		w.fail(err)
	case errors.Is(err, yekbar.ErrBehindBroker):
		w.endReceiving(err) // at once, because the alarm may take time
		w.fail(errors.Join(err, w.raiseAlarm(ctx)))
	case err == nil:
		w.saved = now
	}
}
