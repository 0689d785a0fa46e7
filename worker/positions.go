package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/records/survey"
	"github.com/yekbar-go/yekbar/internal/records/takeover"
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

// checkPositions compares the broker's positions with those that the database has.
func (w *Worker) checkPositions(ctx context.Context) error {
	if !w.chores.positions.seesAcknowledged() {
		return nil
	}
	w.health.watch("start", lookingForRestore, startPatience)
	saved, err := w.can.Positions.Positions(ctx, w.p.Name())
	if err != nil {
		return err
	}
	w.health.watch("start", lookingForRestore, longStep)
	if err := w.checkNotBeforeTakeover(ctx); err != nil {
		return err
	}
	if err := w.resume(ctx, saved); err != nil { // first, so that a refused start stores no takeover
		return err
	}
	return w.checkAcknowledged(ctx, saved)
}

// checkAcknowledged returns ErrBehindBroker if the database was restored, or failed
// over, to an earlier moment. It reads the messages that were acknowledged after
// the stored position: each of them must have a claim.
func (w *Worker) checkAcknowledged(ctx context.Context, saved map[string]string) error {
	w.health.watch("start", lookingForRestore, startPatience)
	watermark, err := survey.Watermark(ctx, w.can.Operator, w.p.Name())
	if err != nil {
		return err
	}
	w.health.watch("start", lookingForRestore, longStep)
	ctx = broker.WithWatermark(ctx, watermark) // a waiting message can hold the position back for so long
	if w.config.TakesOver != "" {
		return w.takeOver(ctx, saved)
	}
	id, err := w.firstUnclaimed(ctx, saved)
	if err != nil {
		return err
	}
	if id == "" {
		return w.noteUndeclaredTakeover(ctx, saved)
	}
	former, err := w.claims.handledUnder(ctx, w.caps.Subscription, id)
	if err == nil {
		err = w.chores.naming.confirm(ctx) // a rename may have taken the claims just now
	}
	switch {
	case err != nil:
		return err
	case former != "":
		return &yekbar.FormerNameError{Consumer: w.p.Name(), Former: former, MessageID: id}
	case len(saved) == 0:
		if afresh, err := w.startAfterReset(ctx); afresh || err != nil {
			return err
		}
		err = w.explainNoTrace(ctx, id)
	default:
		err = w.explainGap(ctx, id, saved)
	}

	if errors.Is(err, yekbar.ErrBehindBroker) {
		w.storeGap(ctx)
	}
	return err
}

// explainNoTrace returns the error for an acknowledged message of a consumer without positions. A
// rewind is not safe, because the database lacks the claims of all messages.
func (w *Worker) explainNoTrace(ctx context.Context, id string) error {
	const (
		afresh   = "Is it the right database, and was it dropped or emptied on purpose? To start afresh, without the acknowledged messages, run: " + settings.NothingRestored + "."
		moved    = "Did another program consume the subscription before? Say so in Config.TakesOver."
		renamed  = "Did this consumer have another name? Add it to Config.FormerNames."
		restored = "After a restore to a moment before the consumer's first start, restore a later backup, or run yekbar recover --reason TEXT"
	)
	causes := []string{afresh, moved, renamed, restored}

	foreign, err := w.gapIsForeign(ctx, nil)
	if err != nil {
		return err
	}
	if foreign {
		causes = []string{moved, afresh, renamed, restored}
	} else if _, canTell := takeover.OwnPart(w.chores.positions.positioner); canTell {
		causes = []string{afresh, renamed, "The broker shows that a worker of Yekbar has acknowledged such messages. Only if that was another service, say so in Config.TakesOver.", restored}
	}
	return fmt.Errorf("%w: the broker counts message %q as acknowledged, but this database has no trace of the consumer. %s",
		yekbar.ErrBehindBroker, id, strings.Join(causes, " "))
}

// firstUnclaimed returns a message without a claim that was acknowledged after saved, or "".
func (w *Worker) firstUnclaimed(ctx context.Context, saved map[string]string) (string, error) {
	return w.firstUnclaimedOf(ctx, w.chores.positions.positioner, saved)
}

func (w *Worker) firstUnclaimedOf(ctx context.Context, p broker.Positioner, saved map[string]string) (string, error) {
	now, err := p.Positions(ctx)
	if err != nil || maps.Equal(saved, now) {
		return "", err
	}
	look := positionsLook
	if len(saved) == 0 {
		look = firstLook
	}
	isStored := w.claims.storedFunc(ctx)
	for k, err := range w.chores.positions.withKeys(p.Acknowledged(ctx, saved, look)) {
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
