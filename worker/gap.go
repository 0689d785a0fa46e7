package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// A gap is a run of acknowledged messages without claims. A restore makes one, but so does a
// changed Config.ID. This file tells them apart: after a restore, older messages have claims.

// explainGap returns the error for a message without a claim that was acknowledged after the
// positions saved. With evidence of a restore, it also raises the alarm.
func (d *restoreDetector) explainGap(ctx context.Context, id string, saved map[string]string) error {
	before, c := &d.remembered.own, d.present
	fixed := before.FixedKeys(c, d.remembered.at)
	if !fixed {
		if moves, err := d.positionsMove(ctx, saved); moves || err != nil {
			return err
		}
	}
	gap := fmt.Errorf("%w: the broker counts message %q as acknowledged, but it has no claim", yekbar.ErrBehindBroker, id)
	foreign, err := d.gapIsForeign(ctx, saved)
	if err != nil {
		return err
	}
	if foreign {
		return fmt.Errorf("%w, and a person or another program has set the broker's position. If a person has skipped the messages, run: %s. If another program has handled them, start once with a reason in Config.TakesOver. A rewind would apply them again, so run yekbar recover --reason TEXT only if the database was restored",
			gap, settings.NothingRestored)
	}
	forgotten, err := d.claims.wasForgotten(ctx, id)
	if err != nil {
		return err
	}
	if forgotten {
		return fmt.Errorf("%w, because a person has deleted it. To go on without the message, run: %s", gap, settings.NothingRestored)
	}
	restored, err := d.olderHaveClaims(ctx, before.ClaimedFrom(), saved, fixed)
	if err == nil && !restored && maps.Equal(saved, before.Accepted) {
		// The last messages are those of an accepted gap. Earlier ones may still have claims.
		restored, err = d.olderHaveClaims(ctx, before.Takeover.Positions, saved, true)
	}
	switch {
	case err != nil:
		return err
	case !restored && fixed:
		return fmt.Errorf("%w, and neither have the messages before it. If the claims were deleted on purpose, as between tests, run: %s. Was the database restored? Stop all workers, and run yekbar recover --reason TEXT",
			gap, settings.NothingRestored)
	case !restored || before.OtherKeys(c):
		return fmt.Errorf("%w, and the worker may be looking under other keys. Has Config.ID or Config.Scope changed? Then a rewind would apply messages twice: undo the change. Was the database restored? Stop all workers, and run yekbar recover --reason TEXT. If it was not, and the change or the loss of claims is intended, run: %s",
			gap, settings.NothingRestored)
	}

	// A person may have accepted the gap while this worker was looking at it.
	stored, _, err := settings.Read(ctx, d.can.Settings)
	if err != nil {
		return err
	}
	if accepted := stored[d.consumer].Accepted; !maps.Equal(accepted, before.Accepted) {
		before.Accepted = accepted
		return d.checkPositions(ctx)
	}

	advice := cmp.Or(d.adviceAfterTakeover(ctx, saved), d.recoverAdvice(nil))
	return errors.Join(fmt.Errorf("%w: the database was probably restored, or failed over, to an earlier moment. %s. If a person has skipped these messages instead, or another program has handled them, run: %s",
		gap, advice, settings.NothingRestored), d.raiseAlarm(ctx))
}

// positionsMove reports whether another worker stores newer positions. It does that only while
// it finds its own claims. So it makes other keys, as in the rollout of a new Config.ID.
func (d *restoreDetector) positionsMove(ctx context.Context, saved map[string]string) (bool, error) {
	if !wait.For(ctx, 2*positionsEvery) {
		return false, ctx.Err()
	}
	now, err := d.can.Positions.Positions(ctx, d.consumer)
	return err == nil && !maps.Equal(saved, now), err
}

// olderHaveClaims reports whether the last messages before the positions saved have claims. If
// they are out of reach, it needs other evidence: the keys are fixed, or the gap is longer than
// the work that a killed worker leaves without a position. Messages before ownFrom need no claims.
func (d *restoreDetector) olderHaveClaims(ctx context.Context, ownFrom, saved map[string]string, fixed bool) (bool, error) {
	reach, tries := positionsLook, 1 // still older claims may be from before a rollback
	if fixed {
		reach, tries = firstLook, olderLook
	}
	newer, length := map[string]bool{}, 0
	for m, err := range d.claims.acknowledged(ctx, d.positioner, saved, reach) {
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
	for m, err := range d.claims.acknowledged(ctx, d.positioner, ownFrom, length+olderLook) {
		if err != nil || tried == tries {
			return false, err
		}
		if newer[m.id] {
			continue
		}
		tried++
		if known, err := d.claims.hasAcknowledged(ctx, m); known || err != nil {
			return known, err
		}
	}
	return tried == 0 && fixed, nil
}

// logHiddenGap reports a gap that Config.TakesOver may not explain, because a worker has run before.
func (d *restoreDetector) logHiddenGap(ctx context.Context, id string, saved map[string]string) {
	hidden := yekbar.Warning{
		Text: "messages were acknowledged after the stored position, but have no claims. Config.TakesOver lets the worker go on. If the database was restored, they are lost",
		Mend: "remove Config.TakesOver. After a restore, follow the advice in the worker's log",
	}
	const condition = ". If another program has handled them, don't rewind, because they would take effect again. Only after a restore: "
	advice := cmp.Or(d.adviceAfterTakeover(ctx, saved), d.recoverAdvice(saved))
	d.log.Error(hidden.Text+condition+advice, "message", id)
	d.warnings.Raise(warning.Unlogged, hidden)
}

// adviceTimeout limits a check that only warns. The broker may not allow it.
const adviceTimeout = 5 * time.Second

// olderLook is how many messages show whether the worker finds earlier claims.
const olderLook = 20
