package worker

import (
	"context"
	"errors"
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

// positionKeeper is the chore that stores how far the consumer has acknowledged. Before each
// write it looks for the witnesses, so that no stored position hides a lost COMMIT.
type positionKeeper struct {
	positioner broker.Positioner    // nil if the source is none
	store      yekbar.PositionStore // nil if the store is none
	forEffects bool                 // see Worker.performsEffects
	p          Processor
	claims     claimReader
	window     *claimWindow
	naming     *naming
	witnesses  *witnesses
	saved      map[string]string // the positions last stored; only savePosition uses it
	ownFrom    map[string]string // as followTakeover has last stored it
	ownSince   time.Time         // since when ownFrom has not changed
}

// able reports whether there are witnesses to look for, or positions to store.
func (k *positionKeeper) able() bool {
	return k.claims.store != nil || (k.positioner != nil && k.store != nil)
}

// save stores the broker's positions, unless they are unchanged or a witness is missing.
func (k *positionKeeper) save(ctx context.Context) error {
	var now map[string]string
	var err error
	if k.positioner != nil {
		now, err = k.positioner.Positions(ctx)
	}
	if err == nil {
		err = k.checkWitnessesBy(ctx, trail.BatchReader.ClaimsOnBeat, k.saved, now) // after the broker was asked
	}
	if k.awaitsAssignment() {
		return err
	}
	if err == nil && k.store != nil && !maps.Equal(now, k.saved) {
		err = k.store.SavePositions(ctx, k.p.Name(), now)
	}
	if err == nil {
		k.saved = now
	}
	return err
}

// awaitsAssignment reports whether the source has never had a partition. Until then, the
// positions may be those of another program, which goes on if this worker can't join its group.
func (k *positionKeeper) awaitsAssignment() bool {
	source, ok := k.positioner.(broker.Reassigned)
	return ok && source.Assignments() == 0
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
	err := w.chores.positions.save(ctx)
	if err == nil {
		err = w.followTakeover(ctx)
	}
	switch {
	case wasRenamed(err):
		w.fail(err)
	case errors.Is(err, yekbar.ErrBehindBroker):
		w.stopForLoss(ctx, err)
	default:
		w.chores.health.note(ctx, "positions", problemTexts["positions"], err)
	}
}

// stopForLoss ends the worker with an ErrBehindBroker of checkWitnesses, and raises the alarm.
func (w *Worker) stopForLoss(ctx context.Context, err error) {
	w.chores.health.note(ctx, "positions", "the database has lost claims, so the worker stops", err)
	w.endReceiving(err) // at once, because the alarm may take time
	w.fail(errors.Join(err, w.raiseAlarm(ctx)))
}

// checkWitnesses returns ErrBehindBroker if the database lacks a claim that this
// worker has committed. before are the broker's positions at the last successful
// check, now are the present ones.
func (k *positionKeeper) checkWitnesses(ctx context.Context, before, now map[string]string) error {
	return k.checkWitnessesBy(ctx, trail.BatchReader.Claims, before, now)
}

// checkWitnessesBy is checkWitnesses for a caller that may have time to wait for the other workers.
func (k *positionKeeper) checkWitnessesBy(ctx context.Context, read batchRead, before, now map[string]string) error {
	if k.claims.store == nil {
		return nil
	}
	id, err := k.witnesses.firstMissing(
		func(ids []string) (map[string]trail.Claim, error) { return k.claims.findAll(ctx, read, ids) },
		func(id string, v *witness) (bool, error) { return k.claimIsMissing(ctx, id, v) },
	)
	if err != nil || id == "" {
		return err
	}
	if err := k.naming.confirm(ctx); wasRenamed(err) || unanswered(err) {
		return err // the claim has moved, or may have
	}
	return fmt.Errorf("%w: this worker has committed the claim of message %q, and the claim is gone: the database was probably restored, or failed over, to an earlier moment. %s. If the tables were emptied on purpose instead, run: %s",
		yekbar.ErrBehindBroker, id, k.rewindAdvice(ctx, before, now), settings.NothingRestored)
}

// claimIsMissing reports whether a claim is gone although neither retention, nor an operator,
// nor yekbartest.Reset has deleted it.
func (k *positionKeeper) claimIsMissing(ctx context.Context, id string, v *witness) (bool, error) {
	c, known, err := k.claims.find(ctx, id)
	stored := trail.Claim{State: c.State, Ignored: messageids.IsIgnored(c.Result)}
	if (known && v.matches(stored)) || err != nil {
		return false, err
	}
	if k.window.store != nil {
		if err := k.window.read(ctx); err != nil {
			return false, err
		}
		watermark, now, _ := k.window.now()
		began := now.Add(-time.Since(v.began)) // by the database's clock
		explained, err := recovery.ExplainedUntil(ctx, k.claims.store)
		if err != nil {
			return false, err
		}
		v.deleted = began.Before(watermark) || began.Before(explained)
	}
	if v.deleted {
		return false, nil
	}
	v.deleted, err = k.claims.wasForgotten(ctx, id)
	return !v.deleted && err == nil, err
}

// rewindAdvice says how the lost messages are delivered again. Of two positions it names
// the earlier one. The database's is too late if another worker has stored one since the
// failover. This worker's is too late if the database has lost that one too.
func (k *positionKeeper) rewindAdvice(ctx context.Context, before, now map[string]string) string {
	if k.forEffects {
		return "Stop all workers, and run yekbar recover --reason TEXT"
	}
	if k.positioner == nil {
		return "This broker can't deliver acknowledged messages again: stop all workers, run yekbar recover --reason TEXT, and have their senders send them again. Claims keep them from taking effect twice"
	}
	stored, doubt := before, ""
	if k.store != nil {
		var err error
		if stored, err = k.store.Positions(ctx, k.p.Name()); err != nil {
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
	if advice := k.adviceAfterTakeover(ctx, to); advice != "" && len(to) > 0 {
		return advice + doubt
	}
	return k.recoverAdvice(to) + doubt
}

// recoverAdvice names the command that goes back to positions, by default to the stored ones.
func (k *positionKeeper) recoverAdvice(to map[string]string) string {
	command := "yekbar recover --reason TEXT --broker URL"
	if list := takeover.List(to); list != "" {
		command += fmt.Sprintf(" --to='%s:%s'", k.p.Name(), list)
	}
	return "Stop all workers, and run: " + command + " (see its --help)"
}

// adviceAfterTakeover is recoverAdvice for positions that are missing, or are before messages
// that another program has acknowledged. It returns "" for other positions.
func (k *positionKeeper) adviceAfterTakeover(ctx context.Context, to map[string]string) string {
	own, _ := takeover.OwnFrom(ctx, k.positioner) // the commands ask again, and warn
	if len(to) > 0 {
		own = takeover.Passed(own, to)
	}
	if len(own) == 0 {
		return ""
	}

	safe := map[string]string{}
	maps.Copy(safe, to)
	maps.Copy(safe, own)
	return k.recoverAdvice(safe) + ". At these positions the consumer took over from another program or a person. If the backup also lacks the changes of earlier messages, name the first of those instead"
}
