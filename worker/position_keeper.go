package worker

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/records/takeover"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/trail"
)

// able reports whether there are witnesses to look for, or positions to store.
func (d *restoreDetector) able() bool {
	return d.can.Operator != nil || (d.positioner != nil && d.can.Positions != nil)
}

// checkAndSave is the regular work of a running worker.
func (d *restoreDetector) checkAndSave(ctx context.Context) error {
	if err := d.save(ctx); err != nil {
		return err
	}
	return d.followTakeover(ctx)
}

// save stores the broker's positions, unless they are unchanged or a witness is missing.
func (d *restoreDetector) save(ctx context.Context) error {
	var now map[string]string
	var err error
	if d.positioner != nil {
		now, err = d.positioner.Positions(ctx)
	}
	if err == nil {
		err = d.checkWitnessesBy(ctx, trail.BatchReader.ClaimsOnBeat, d.saved, now) // after the broker was asked
	}
	if d.awaitsAssignment() {
		return err
	}
	if err == nil && d.can.Positions != nil && !maps.Equal(now, d.saved) {
		err = d.can.Positions.SavePositions(ctx, d.consumer, now)
	}
	if err == nil {
		d.saved = now
	}
	return err
}

// awaitsAssignment reports whether the source has never had a partition. Until then, the
// positions may be those of another program, which goes on if this worker can't join its group.
func (d *restoreDetector) awaitsAssignment() bool {
	source, ok := d.positioner.(broker.Reassigned)
	return ok && source.Assignments() == 0
}

// checkWitnesses returns ErrBehindBroker if the database lacks a claim that this
// worker has committed.
func (d *restoreDetector) checkWitnesses(ctx context.Context) error {
	return d.checkWitnessesBy(ctx, trail.BatchReader.Claims, nil, nil)
}

// checkWitnessesBy is checkWitnesses for a caller that may have time to wait for the other workers.
// before are the broker's positions at the last successful check, now are the present ones.
func (d *restoreDetector) checkWitnessesBy(ctx context.Context, read batchRead, before, now map[string]string) error {
	if d.can.Operator == nil {
		return nil
	}
	id, err := d.witnesses.firstMissing(
		func(ids []string) (map[string]trail.Claim, error) { return d.claims.findAll(ctx, read, ids) },
		func(id string, v *witness) (bool, error) { return d.claimIsMissing(ctx, id, v) },
	)
	if err != nil || id == "" {
		return err
	}
	if err := d.confirmName(ctx); wasRenamed(err) || unanswered(err) {
		return err // the claim has moved, or may have
	}
	return fmt.Errorf("%w: this worker has committed the claim of message %q, and the claim is gone: the database was probably restored, or failed over, to an earlier moment. %s. If the tables were emptied on purpose instead, run: %s",
		yekbar.ErrBehindBroker, id, d.rewindAdvice(ctx, before, now), settings.NothingRestored)
}

// claimIsMissing reports whether a claim is gone although neither retention, nor an operator,
// nor yekbartest.Reset has deleted it.
func (d *restoreDetector) claimIsMissing(ctx context.Context, id string, v *witness) (bool, error) {
	c, known, err := d.claims.find(ctx, id)
	stored := trail.Claim{State: c.State, Ignored: messageids.IsIgnored(c.Result)}
	if (known && v.matches(stored)) || err != nil {
		return false, err
	}
	if d.can.Retention != nil {
		if err := d.window.read(ctx); err != nil {
			return false, err
		}
		watermark, now, _ := d.window.now()
		began := now.Add(-time.Since(v.began)) // by the database's clock
		explained, err := recovery.ExplainedUntil(ctx, d.can.Operator)
		if err != nil {
			return false, err
		}
		v.deleted = began.Before(watermark) || began.Before(explained)
	}
	if v.deleted {
		return false, nil
	}
	v.deleted, err = d.claims.wasForgotten(ctx, id)
	return !v.deleted && err == nil, err
}

// rewindAdvice says how the lost messages are delivered again. Of two positions it names
// the earlier one. The database's is too late if another worker has stored one since the
// failover. This worker's is too late if the database has lost that one too.
func (d *restoreDetector) rewindAdvice(ctx context.Context, before, now map[string]string) string {
	if d.forEffects {
		return "Stop all workers, and run yekbar recover --reason TEXT"
	}
	if d.positioner == nil {
		return "This broker can't deliver acknowledged messages again: stop all workers, run yekbar recover --reason TEXT, and have their senders send them again. Claims keep them from taking effect twice"
	}
	stored, doubt := before, ""
	if d.can.Positions != nil {
		var err error
		if stored, err = d.can.Positions.Positions(ctx, d.consumer); err != nil {
			stored, doubt = before, " (the database's own positions could not be read: if --dry-run without --to shows earlier ones, use those)"
		}
	}
	to := map[string]string{}
	for partition, at := range stored {
		if own, ok := before[partition]; ok && takeover.IsEarlier(own, at) {
			at = own
		}
		if at != now[partition] {
			to[partition] = at
		}
	}
	if advice := d.adviceAfterTakeover(ctx, to); advice != "" && len(to) > 0 {
		return advice + doubt
	}
	return d.recoverAdvice(to) + doubt
}

// recoverAdvice names the command that goes back to positions, by default to the stored ones.
func (d *restoreDetector) recoverAdvice(to map[string]string) string {
	command := "yekbar recover --reason TEXT --broker URL"
	if list := takeover.List(to); list != "" {
		command += fmt.Sprintf(" --to='%s:%s'", d.consumer, list)
	}
	return "Stop all workers, and run: " + command + " (see its --help)"
}

// adviceAfterTakeover is recoverAdvice for positions that are missing, or are before messages
// that another program has acknowledged. It returns "" for other positions.
func (d *restoreDetector) adviceAfterTakeover(ctx context.Context, to map[string]string) string {
	own, _ := takeover.OwnFrom(ctx, d.positioner) // the commands ask again, and warn
	if len(to) > 0 {
		own = takeover.Passed(own, to)
	}
	if len(own) == 0 {
		return ""
	}

	safe := map[string]string{}
	maps.Copy(safe, to)
	maps.Copy(safe, own)
	return d.recoverAdvice(safe) + ". At these positions the consumer took over from another program or a person. If the backup also lacks the changes of earlier messages, name the first of those instead"
}
