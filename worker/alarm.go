package worker

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/records/survey"
)

// A restored database has also forgotten the calls that effects have made. So a worker with
// evidence of a restore pauses all effects, and stores the time. positions.go and
// witnesses.go find the evidence.

// raiseAlarm returns an error only if the alarm could not be stored.
func (d *restoreDetector) raiseAlarm(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*recordTimeout)
	defer cancel()
	var last error
	_ = d.health.untilAnswered(ctx, func(ctx context.Context) error { // last also tells of a timeout
		last = d.storeAlarm(ctx)
		if errors.Is(last, yekbar.ErrSchema) { // the backup has older tables, as the store now knows
			last = d.storeAlarm(ctx)
		}
		return last
	})
	if last != nil { // not wrapped: nobody may wait it out as an outage
		return errors.New("the effects may not be paused, so stop their workers now: " + last.Error())
	}
	return nil
}

// storeAlarm pauses first, so that the next start finishes the work after a kill.
func (d *restoreDetector) storeAlarm(ctx context.Context) error {
	stored, _, err := settings.Read(ctx, d.can.Settings)
	var saved map[string]string
	if err == nil && d.can.Positions != nil {
		saved, err = d.can.Positions.Positions(ctx, d.consumer)
	}
	after := shortHash(fmt.Sprint(saved))
	if err != nil || (!d.isPrepared() && stored[d.consumer].LostAfter == after) {
		return err // a worker that is refused again and again must not undo a person's resume
	}
	all, err := survey.Consumers(ctx, d.can.Operator)
	if err != nil {
		return err
	}
	for _, c := range all {
		if needsPause(c) {
			if err := d.can.Operator.SetPaused(ctx, c.Name, true, settings.Alarm()); err != nil {
				return err
			}
			d.log.Error("the database has lost claims, so an effect is paused until you run yekbar recover", "effect", c.Name)
		}
	}
	return settings.Change(ctx, d.can.Settings, d.consumer, func(s *settings.Settings, now time.Time) {
		s.LostAt = now
		s.LostAfter = after
		s.RecoveredAt = time.Time{}
	})
}

// needsPause reports whether c is an effect that could call before a person has decided about it.
func needsPause(c yekbar.ConsumerStatus) bool {
	return c.Subscription == recovery.Effects && (!c.Paused || endsUnasked(c.PausedBy))
}

// endsUnasked reports whether a pause ends without that decision, as those of a reversed rename
// and of yekbar pause --all do.
func endsUnasked(pausedBy yekbar.Actor) bool {
	return pausedBy == settings.Renamed() || recovery.PauseAll.Paused(pausedBy)
}

func shortHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:12])
}

// reportLoss logs an alarm that any consumer has stored. An effect that the backup doesn't
// know has missed the pause. It gets it now, unless a person has resumed another effect.
func (d *restoreDetector) reportLoss(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(d.remembered.all)) {
		s := d.remembered.all[name]
		report, lost := s.Loss(d.remembered.at)
		if !lost || !s.AlarmIsOpen() {
			continue
		}
		d.log.Error(report.Text+": "+report.Mend, "found_by", name)

		// A row alone says nothing: a worker that has survived the restore writes one, too.
		if hasStarted := d.remembered.all[d.consumer].Scope != ""; hasStarted || !d.forEffects {
			return nil
		}
		all, err := survey.Consumers(ctx, d.can.Operator)
		decided := slices.ContainsFunc(all, func(c yekbar.ConsumerStatus) bool {
			if c.Paused {
				return c.Name == d.consumer && !endsUnasked(c.PausedBy)
			}
			return c.Subscription == recovery.Effects
		})
		if err != nil || decided {
			return err
		}
		return d.can.Operator.SetPaused(ctx, d.consumer, true, settings.Alarm())
	}
	return nil
}
