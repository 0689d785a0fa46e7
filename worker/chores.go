package worker

import (
	"context"
	"errors"
	"time"

	"github.com/yekbar-go/yekbar/internal/erasure"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/records/prune"
	"github.com/yekbar-go/yekbar/internal/records/survey"
	"github.com/yekbar-go/yekbar/internal/trail"
)

// A chore is work that runs beside the messages. To add one, give it a type that gets only the
// parts that it needs, make it in newChores, and add a line to schedule.

// catchUpEvery is the pause between two calls of catchUp.
const catchUpEvery = 2 * time.Second

// chores has the state of a worker's chores.
type chores struct {
	health    choreHealth
	figures   *figures
	expiry    erasure.Expiry
	selfPause *selfPauseReport
	naming    *naming
	risks     *riskWatch
	order     *orderWatch
	rivals    *rivalWatch
	pruning   *pruning
	heldCount *heldCount
	positions *positionKeeper
	lost      *lostMessages
}

// newChores gives each chore its parts of the worker. useSource adds those of the source.
func (w *Worker) newChores() chores {
	name, c := w.p.Name(), w.config
	health := choreHealth{problems: w.health, log: w.log, paused: w.paused, patience: recordTimeout + max(recordTimeout, w.p.Timeout())}
	names := &naming{
		registry: w.can.Registry, consumer: name, hasFormer: len(c.FormerNames) > 0,
		paused: w.paused, health: health, log: w.log, fail: w.fail,
	}
	return chores{
		health: health,
		figures: &figures{writer: minutes.New(minutes.Config{
			Store: w.can.Minutes, Risks: w.can.Risks, Off: c.NoMinutes, Kind: minutes.Worker, Consumer: name,
			Release: c.Release, Read: w.reading, Compare: w.comparePeer, Logger: w.log,
		})},
		expiry:    erasure.Expiry{Consumer: name, Copies: c.ExpireCopies, Dead: c.ExpireDead},
		selfPause: &selfPauseReport{attempts: w.can.Attempts, consumer: name, unfit: w.unfit, broken: w.broken, log: w.log},
		naming:    names,
		risks:     &riskWatch{log: w.log},
		order:     &orderWatch{log: w.log},
		rivals:    &rivalWatch{},
		pruning:   newPruning(w.p, w.window, w.can.Resting, w.gate, w.heldUp, health),
		heldCount: &heldCount{counter: survey.NewCounter(w.can.Counter, name), log: w.log},
		lost:      &lostMessages{store: w.can.Operator, settings: w.can.Settings, consumer: name, formerNames: c.FormerNames, health: health},
		positions: &positionKeeper{
			store: w.can.Positions, p: w.p, claims: w.claims, window: w.window,
			naming: names, witnesses: newWitnesses(c.Concurrency),
		},
	}
}

// schedule lists all chores.
func (w *Worker) schedule() schedule {
	c := w.chores
	return schedule{
		{untilClosed, true, c.figures.writer.Start},

		{untilCancelled, true, func(ctx context.Context) func() { return trail.StartPruning(ctx, w.can.Links, w.log) }},
		{untilCancelled, true, func(ctx context.Context) func() { return c.expiry.Start(ctx, w.can.Erasure, w.log) }},

		{whileReceiving, true, every(catchUpEvery, w.catchUp)},
		{whileReceiving, true, every(moveLateEvery, c.naming.follow)},
		{whileReceiving, true, every(risksEvery, c.risks.again)},
		{whileReceiving, w.mayOutliveClaims(), nowAndEvery(risksEvery, w.watchKeptMessages())},
		{whileReceiving, c.order.source != nil, nowAndEvery(orderRisksEvery, c.order.look)},
		{whileReceiving, len(c.rivals.atStart) > 0, every(rivalsEvery, w.watchRivals)},
		{whileReceiving, w.mayGiveBack(), every(giveBackEvery, w.giveBackWaiting)},
		{whileReceiving, w.can.Holding != nil, nowAndEvery(0, w.poll)},
		{whileReceiving, w.can.Retention != nil, nowAndOnBeat(prune.Every, c.pruning.pass)},
		{whileReceiving, w.can.Operator != nil, onBeat(askPausedEvery, func(ctx context.Context) { _ = w.askPaused(ctx) })}, // it is asked again
		{whileReceiving, c.heldCount.counter != nil, nowAndOnBeat(countHeldEvery, c.heldCount.read)},
		{whileReceiving, c.lost.source != nil, nowAndOnBeat(lossesEvery, c.lost.pass)},
		{whileReceiving, c.positions.able(), onBeat(positionsEvery, w.savePosition)},
	}
}

// catchUp does what no message waits for, but what must not be forgotten in an outage.
func (w *Worker) catchUp(ctx context.Context) {
	if err := w.broken.overdue(); err != nil {
		w.beginSelfPause(ctx, errors.Unwrap(err))
	}
	w.logLapsed()
	w.left.retryAll(ctx)
	w.revive(ctx)
	w.chores.selfPause.write(ctx, w.stopped())
}
