package worker

import (
	"context"
	"errors"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/parts/progress"
	"github.com/yekbar-go/yekbar/worker/internal/channel"
)

// A due timer waits until its consumer has handled the messages that have arrived so far. This file
// finds that out.
//
// Kafka, NATS, Redis and the queue table say what all processes have acknowledged. With other
// brokers, each worker watches its own deliveries (backlog_watch.go), and tells the other processes
// how far it has come (backlog_peers.go).

// Unwrap is for Yekbar's timers and for yekbartest, which ask the result how far the worker has come.
func (w *Worker) Unwrap() any { return workerProgress{w} }

// workerProgress implements progress.Worker.
type workerProgress struct{ w *Worker }

// NoteBacklog implements progress.Worker.
func (p workerProgress) NoteBacklog(ctx context.Context) (progress.Backlog, error) {
	return p.w.noteBacklog(ctx, p.w.newSharedBacklog().isSettled)
}

// noteBacklog is NoteBacklog. It uses isSettled if the broker doesn't show its backlog.
func (w *Worker) noteBacklog(ctx context.Context, isSettled progress.Backlog) (progress.Backlog, error) {
	if !w.takesMessages() {
		return nil, nil
	}

	if source := w.sourceCan.Backlogger; source != nil {
		var err error
		if isSettled, err = source.Backlog(ctx); err != nil {
			return nil, unlessReported(err)
		}
	}

	return func(ctx context.Context) (bool, error) {
		if !w.takesMessages() {
			return false, nil
		}

		// After a restore, the database has forgotten messages that the broker counts as acknowledged.
		settled, err := isSettled(ctx)
		if settled && err == nil {
			err = w.restore.CheckCommits(ctx)
		}
		return settled && err == nil, unlessReported(err)
	}, nil
}

// takesMessages reports whether the worker runs, and no person has paused its consumer.
func (w *Worker) takesMessages() bool {
	running := channel.IsClosed(w.prepared) && !w.stopped() && w.failure.Load() == nil
	return running && !w.operatorPause.IsPaused()
}

// unlessReported drops the errors that the consumer's worker finds and reports itself.
func unlessReported(err error) error {
	if errors.Is(err, broker.ErrOutage) || errors.Is(err, yekbar.ErrBehindBroker) {
		return nil
	}
	return err
}
