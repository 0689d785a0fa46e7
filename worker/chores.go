package worker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/erasure"
	"github.com/yekbar-go/yekbar/internal/prune"
	"github.com/yekbar-go/yekbar/internal/wait"
)

// startLoops starts the goroutines that work beside the messages.
func (w *Worker) startLoops(ctx context.Context) (stop, await func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var loops sync.WaitGroup
	for _, loop := range []struct {
		able         bool
		first, every time.Duration // the pauses before the first call and before the others
		call         func(context.Context)
	}{
		{true, catchUpEvery, catchUpEvery, w.catchUp},
		{true, moveLateEvery, moveLateEvery, w.followRenames},
		{true, risksEvery, risksEvery, func(ctx context.Context) { _, _ = w.askRisks(ctx) }}, // it is asked again
		{w.mayGiveBack(), giveBackEvery, giveBackEvery, w.giveBackWaiting},
		{w.holding != nil, 0, 0, w.poll},
		{w.retention != nil, 0, prune.Every, w.prune},
		{w.operator != nil, askPausedEvery, askPausedEvery, func(ctx context.Context) { _ = w.askPaused(ctx) }}, // it is asked again
		{w.heldCount != nil, 0, countHeldEvery, w.countHeld},
		{w.operator != nil || w.positioner != nil && w.positions != nil, positionsEvery, positionsEvery, w.savePosition},
	} {
		loops.Go(func() {
			for pause := loop.first; loop.able && ctx.Err() == nil && wait.For(ctx, pause); pause = loop.every {
				loop.call(ctx)
			}
		})
	}
	return cancel, loops.Wait
}

// catchUp does what no message waits for, but what must not be forgotten in an outage.
func (w *Worker) catchUp(ctx context.Context) {
	if err := w.broken.overdue(); err != nil {
		w.beginSelfPause(ctx, errors.Unwrap(err))
	}
	w.left.retryAll(ctx)
	w.revive(ctx)
	w.reportSelfPause(ctx)
}

func (w *Worker) expiry() erasure.Expiry {
	return erasure.Expiry{Consumer: w.p.Name(), Copies: w.config.ExpireCopies, Dead: w.config.ExpireDead}
}
