package worker

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/records/takeover"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// This file starts a worker in a subscription with a past: another program has consumed it, or
// the broker has forgotten its position. Package takeover has the reasons.

// takesOverIsDone is raised by a start that finds no gap, and by a worker that has stored its own
// positions for takeoverTime.
var takesOverIsDone = yekbar.Warning{
	Text: "Config.TakesOver is still set, although the consumer would now start without it. After a restore of the database, it lets workers go on without the lost messages, and effects repeat their calls",
	Mend: "remove Config.TakesOver, once no process of the earlier program or release runs",
}

const takeoverTime = time.Minute

// A resumer is a source that chooses its start only when it begins to receive, as that of
// kafkabroker does. It uses the saved positions where the broker has none.
type resumer interface {
	Resume(ctx context.Context, saved map[string]string, takesOver bool) error
}

// A successor is a source whose subscription may continue another one, as that of natsbroker.
type successor interface {
	StartedAfter(ctx context.Context) (map[string]string, error)
}

// resume gives the source the saved positions.
func (w *Worker) resume(ctx context.Context, saved map[string]string) error {
	source, ok := w.source.(resumer)
	if !ok {
		return nil
	}

	// People choose a new group in order to start elsewhere. But after a takeover, the
	// beginning of a topic has the messages of the earlier program.
	if w.readsOtherQueues() && len(w.remembered.own.Takeover.Positions) == 0 {
		saved = nil
	}
	return source.Resume(ctx, saved, w.config.TakesOver != "")
}

// readsOtherQueues reports whether the source is known to have no queue of the last start.
func (w *Worker) readsOtherQueues() bool {
	before := w.remembered.own.Queues
	return len(before) > 0 && !w.readsOneOf(before)
}

// checkNotBeforeTakeover refuses a subscription that would deliver the messages of the earlier
// program again.
func (w *Worker) checkNotBeforeTakeover(ctx context.Context) error {
	record, positioner := w.remembered.own.Takeover, w.chores.positions.positioner
	if len(record.Positions) == 0 {
		return nil
	}
	now, err := positioner.Positions(ctx)
	passed := takeover.Passed(record.Positions, now)
	if err != nil || len(passed) == 0 {
		return err
	}

	wentBack, err := record.WentBack(ctx, positioner)
	if err != nil {
		return err
	}
	if !wentBack { // the earlier messages are deleted, perhaps with their topic
		return settings.Change(ctx, w.can.Settings, w.p.Name(), func(s *settings.Settings, _ time.Time) {
			for partition := range passed {
				delete(s.Takeover.Positions, partition)
			}
		})
	}

	const cause = "the subscription was created again or reset, and begins before this consumer took it over"
	cure := "stop all workers, and run: yekbar rewind " + words.ShellQuote(w.p.Name()) + " --broker URL --reason TEXT"
	if !record.Unclaimed {
		w.warnings.Saw(w.log, yekbar.Warning{Text: cause, Mend: "earlier messages take effect again unless you have imported them. To skip them, " + cure})
		return nil
	}
	return fmt.Errorf("%s (at %s). The earlier messages have no claims, and would take effect again. To go on where the consumer stopped, %s. To apply them, add --apply-again",
		cause, takeover.List(passed), cure)
}

// takeOver is checkAcknowledged with Config.TakesOver. It stores where the messages of the earlier
// program end. If the gap may also come from a restore, it logs that instead.
func (w *Worker) takeOver(ctx context.Context, saved map[string]string) error {
	asking, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	id, err := w.firstUnclaimed(asking, saved)
	if err != nil {
		w.log.Info("whether the acknowledged messages have claims can't be checked", "error", err)
	}
	if err == nil && id == "" && len(saved) > 0 {
		w.warnings.Raise(w.log, takesOverIsDone)
	}
	switch {
	case err != nil && len(saved) == 0:
		return w.storeTakeover(ctx, false)
	case err != nil, id == "":
		return w.noteUndeclaredTakeover(ctx, saved)
	}

	if len(saved) == 0 {
		if afresh, err := w.startAfterReset(ctx); afresh || err != nil {
			return err
		}
	}

	switch mayBeLost, err := w.gapMayBeOwn(ctx, saved); {
	case err != nil:
		return err
	case mayBeLost:
		w.logHiddenGap(ctx, id, saved)
		return nil
	}
	return w.storeTakeover(ctx, true)
}

// gapMayBeOwn reports whether this consumer may have acknowledged a message without a claim. If
// the broker can't tell, a consumer without any claim counts as one whose first start came too
// early: it has stored positions, and the earlier program went on.
func (w *Worker) gapMayBeOwn(ctx context.Context, saved map[string]string) (bool, error) {
	if _, canTell := takeover.OwnPart(w.chores.positions.positioner); canTell {
		foreign, err := w.gapIsForeign(ctx, saved)
		return !foreign, err
	}
	if len(saved) == 0 {
		return false, nil
	}
	if len(w.remembered.own.Takeover.Positions) == 0 {
		return true, nil
	}
	return settings.HasClaims(ctx, w.can.Settings, w.p.Name(), time.Time{})
}

// gapIsForeign reports whether the broker knows that other programs have acknowledged all
// messages without claims.
func (w *Worker) gapIsForeign(ctx context.Context, saved map[string]string) (bool, error) {
	own, canTell := takeover.OwnPart(w.chores.positions.positioner)
	if !canTell {
		return false, nil
	}
	id, err := w.firstUnclaimedOf(ctx, own, saved)
	return id == "" && err == nil, err
}

// noteUndeclaredTakeover stores a takeover that leaves no gap to find: the subscription
// continues another one, or an inbox was imported.
func (w *Worker) noteUndeclaredTakeover(ctx context.Context, saved map[string]string) error {
	if len(saved) > 0 {
		return nil
	}
	imported := w.remembered.own.Import != settings.Import{}

	if source, ok := w.source.(successor); ok {
		first, err := source.StartedAfter(ctx)
		if err != nil {
			return err
		}
		if len(first) > 0 {
			return w.writeTakeover(ctx, takeover.Record{Positions: first, Unclaimed: !imported})
		}
	}
	if !imported {
		return nil
	}
	return w.storeTakeover(ctx, false)
}

// storeTakeover notes that the consumer's own messages begin here.
func (w *Worker) storeTakeover(ctx context.Context, unclaimed bool) error {
	positioner := w.chores.positions.positioner
	first, err := positioner.Positions(ctx)
	if unanswered(err) {
		return err
	}
	if len(first) == 0 { // or the user may not read them, which the first save reports
		return nil
	}

	// Another worker of this consumer may have begun already.
	own, err := takeover.OwnFrom(ctx, positioner)
	if err != nil {
		return err
	}
	first = maps.Clone(first)
	maps.Copy(first, own)
	return w.writeTakeover(ctx, takeover.Record{Positions: first, Unclaimed: unclaimed})
}

func (w *Worker) writeTakeover(ctx context.Context, r takeover.Record) error {
	return settings.Change(ctx, w.can.Settings, w.p.Name(), func(s *settings.Settings, _ time.Time) {
		s.Takeover = r
		s.Accepted = nil // it is before the takeover
	})
}

// followTakeover copies the broker's border into the database. A quiet
// partition gets its border only with its assignment. So does one that the earlier program keeps
// during a rolling deploy. When the border no longer moves, the takeover is done.
func (w *Worker) followTakeover(ctx context.Context) error {
	k := w.chores.positions
	if w.config.TakesOver == "" || len(k.saved) == 0 {
		return nil
	}
	own, err := takeover.OwnFrom(ctx, k.positioner)
	if err != nil {
		return err
	}

	moved := !maps.Equal(own, k.ownFrom)
	if moved || k.ownSince.IsZero() {
		k.ownSince = time.Now()
	}
	if time.Since(k.ownSince) >= takeoverTime {
		w.warnings.Raise(w.log, takesOverIsDone)
	}
	if !moved {
		return nil
	}

	err = settings.Change(ctx, w.can.Settings, w.p.Name(), func(s *settings.Settings, _ time.Time) { s.Takeover.Advance(own, k.saved) })
	if err == nil {
		k.ownFrom = own
	}
	return err
}

// finishReceived lets a stopping worker finish the messages that it has, and returns how long
// that took. On Kafka, a message that is applied behind an unfinished one is delivered again.
// Workers find its claim. But the earlier program may return, and would apply it twice.
func (w *Worker) finishReceived() time.Duration {
	if !w.caps.AckInOrder || len(w.remembered.own.Takeover.Positions) == 0 {
		return 0
	}

	began := time.Now()
	limit := time.NewTimer(w.config.Grace / 2)
	defer limit.Stop()
	canRun := func() bool { return w.failure.Load() == nil && w.gate.shut() == nil && !w.paused.now() }
	for w.jobs.len() > 0 && canRun() {
		select {
		case <-w.jobs.freed:
		case <-limit.C:
			return time.Since(began)
		}
	}
	return time.Since(began)
}
