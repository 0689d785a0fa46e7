package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// A gap is a run of acknowledged messages without claims. A restore makes one, but so does a
// changed Config.ID. This file tells them apart: after a restore, older messages have claims.

const (
	// olderLook is how many messages show whether the worker finds earlier claims.
	olderLook = 20
	// adviceTimeout limits a check that only warns. The broker may not allow it.
	adviceTimeout = 5 * time.Second
)

// explainGap returns the error for a message without a claim that was acknowledged after the
// positions saved. With evidence of a restore, it also raises the alarm.
func (w *Worker) explainGap(ctx context.Context, id string, saved map[string]string) error {
	before, c := &w.remembered.own, w.ownConfig()
	fixed := before.FixedKeys(c, w.remembered.at)
	if !fixed {
		if moves, err := w.chores.positions.positionsMove(ctx, saved); moves || err != nil {
			return err
		}
	}
	gap := fmt.Errorf("%w: the broker counts message %q as acknowledged, but it has no claim", yekbar.ErrBehindBroker, id)
	foreign, err := w.gapIsForeign(ctx, saved)
	if err != nil {
		return err
	}
	if foreign {
		return fmt.Errorf("%w, and another program or a person has set the broker's position. If they have handled or skipped the messages, start once with a reason in Config.TakesOver. A rewind would apply them again, so run yekbar recover only if the database was restored", gap)
	}
	forgotten, err := w.claims.wasForgotten(ctx, id)
	if err != nil {
		return err
	}
	if forgotten {
		return fmt.Errorf("%w, because a person has deleted it: start once with a reason in Config.TakesOver", gap)
	}
	restored, err := w.chores.positions.olderHaveClaims(ctx, before.Takeover.Positions, saved, fixed)
	switch {
	case err != nil:
		return err
	case !restored || before.OtherKeys(c):
		return fmt.Errorf("%w, and the worker may be looking under other keys. Has Config.ID or Config.Scope changed? Then a rewind would apply messages twice: undo the change, or start once with a reason in Config.TakesOver. Was the database restored? Stop all workers, and run yekbar recover", gap)
	}

	k := w.chores.positions
	advice := cmp.Or(k.adviceAfterTakeover(ctx, saved), k.recoverAdvice(nil))
	return errors.Join(fmt.Errorf("%w: the database was probably restored, or failed over, to an earlier moment. %s (if another program has consumed these messages, say so in Config.TakesOver instead)",
		gap, advice), w.raiseAlarm(ctx))
}

// positionsMove reports whether another worker stores newer positions. It does that only while
// it finds its own claims. So it makes other keys, as in the rollout of a new Config.ID.
func (k *positionKeeper) positionsMove(ctx context.Context, saved map[string]string) (bool, error) {
	if !wait.For(ctx, 2*positionsEvery) {
		return false, ctx.Err()
	}
	now, err := k.store.Positions(ctx, k.p.Name())
	return err == nil && !maps.Equal(saved, now), err
}

// olderHaveClaims reports whether the last messages before the positions saved have claims. If
// they are out of reach, it needs other evidence: the keys are fixed, or the gap is longer than
// the work that a killed worker leaves without a position. Messages before ownFrom are those of
// another program.
func (k *positionKeeper) olderHaveClaims(ctx context.Context, ownFrom, saved map[string]string, fixed bool) (bool, error) {
	reach, tries := positionsLook, 1 // still older claims may be from before a rollback
	if fixed {
		reach, tries = firstLook, olderLook
	}
	newer, length := map[string]bool{}, 0
	for m, err := range k.acknowledged(ctx, saved, reach) {
		if err != nil {
			return false, err
		}
		newer[m.id] = true
		length++
		if length == reach {
			return true, nil
		}
	}
	tried := 0
	for m, err := range k.acknowledged(ctx, ownFrom, length+olderLook) {
		if err != nil || tried == tries {
			return false, err
		}
		if newer[m.id] {
			continue
		}
		tried++
		if known, err := k.claims.hasAcknowledged(ctx, m); known || err != nil {
			return known, err
		}
	}
	return tried == 0 && fixed, nil
}

// logHiddenGap reports a gap that Config.TakesOver may not explain, because a worker has run before.
func (w *Worker) logHiddenGap(ctx context.Context, id string, saved map[string]string) {
	hidden := yekbar.Warning{
		Text: "messages were acknowledged after the stored position, but have no claims. Config.TakesOver lets the worker go on. If the database was restored, they are lost",
		Mend: "remove Config.TakesOver. After a restore, follow the advice in the worker's log",
	}
	const condition = ". If another program has handled them, don't rewind, because they would take effect again. Only after a restore: "
	k := w.chores.positions
	advice := cmp.Or(k.adviceAfterTakeover(ctx, saved), k.recoverAdvice(saved))
	w.log.Error(hidden.Text+condition+advice, "message", id)
	w.warnings.Raise(warning.Unlogged, hidden)
}

// lastAreUnclaimed reports whether none of the last acknowledged messages within the retention has
// a claim, although the consumer has applied messages in that time. That finds an edited Config.ID.
func (w *Worker) lastAreUnclaimed(ctx context.Context) (unclaimed bool) {
	if !w.chores.positions.seesAcknowledged() || w.config.TakesOver != "" || w.remembered.own.Import != (settings.Import{}) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	watermark, _, _ := w.window.now()
	if has, err := settings.HasClaims(ctx, w.can.Settings, w.p.Name(), watermark); !has || err != nil {
		return false
	}
	ownFrom := w.remembered.own.Takeover.Positions
	isStored := w.claims.storedFunc(ctx)
	for k, err := range w.chores.positions.acknowledged(broker.WithWatermark(ctx, watermark), ownFrom, olderLook) {
		known := false
		if err == nil {
			known, err = isStored(k)
		}
		if err != nil {
			w.log.Info("whether the last acknowledged messages have claims can't be checked", "error", err)
		}
		if known || err != nil {
			return false
		}
		unclaimed = true
	}
	return unclaimed && w.chores.naming.confirm(ctx) == nil // a rename may have taken the claims just now
}
