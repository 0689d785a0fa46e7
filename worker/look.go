package worker

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/internal/parts/progress"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/worker/internal/channel"
)

// Look implements progress.Worker.
func (p workerProgress) Look(ctx context.Context) (progress.State, error) {
	w := p.w
	busy, err := w.whyBusy(ctx)
	if busy != "" {
		busy = fmt.Sprintf("%q %s", w.consumer.Name(), busy)
		if problem := w.Health(); problem != nil {
			busy += fmt.Sprintf(" (%v)", problem)
		}
	}

	c := &w.counters
	events := c.received.Load() + c.processed.Load() + c.parked.Load() + c.setAside.Load()
	return progress.State{Busy: busy, Events: events}, err
}

// SuspendTimers implements progress.Worker.
func (p workerProgress) SuspendTimers(ctx context.Context) (resume func()) {
	return p.w.lockTimerPolls(ctx)
}

func (w *Worker) whyBusy(ctx context.Context) (string, error) {
	if !channel.IsClosed(w.prepared) || w.poller.rounds.Load() == 0 {
		return "has not started", nil
	}
	if err := w.operatorPause.Ask(ctx); err != nil {
		return "", err
	}

	// A paused worker keeps its messages, and only finishes those that run.
	if w.operatorPause.IsPaused() {
		if w.queue.isRunning() {
			return "is handling a message", nil
		}
		return "", nil
	}

	w.awaitPoll(ctx)
	_, pollHasFailed := w.problems()["parked"]
	switch {
	case w.jobs.len()+w.poller.len() > 0:
		return "is handling a message", nil
	case pollHasFailed:
		return "can't read its parked messages", nil
	case w.progress.awaitsPeers():
		return "has a timer that waits for the consumer's other processes", nil
	case w.hasNoBroker():
		return "", nil
	}

	// A test names the services that it waits for, so the consumer's other processes don't count.
	const hasBacklog = "has messages in its broker"
	backlog, err := w.noteBacklog(ctx, w.newWatchedBacklog().isSettled)
	if backlog == nil {
		return hasBacklog, err
	}
	if handled, err := backlog(ctx); !handled {
		return hasBacklog, err
	}
	return "", nil
}

// awaitPoll waits until a poll has begun and ended. Meanwhile it ends the worker's pauses.
func (w *Worker) awaitPoll(ctx context.Context) {
	for until := w.poller.rounds.Load() + 2; w.poller.rounds.Load() < until && !w.stopped(); {
		channel.Signal(w.poller.wake)
		channel.Signal(w.hurry)
		if !wait.For(ctx, time.Millisecond) {
			return
		}
	}
}
