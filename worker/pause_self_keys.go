package worker

import (
	"context"
	"errors"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/worker/internal/failures"
	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// This file begins the self-pauses that no failure begins. With few ordering keys, a broken release
// blocks all of them before enough messages have failed, and then no message runs at all.

// noteBlockedKey tells a streak that later messages wait behind a job that has just failed.
// earlierErrors is how many of the job's errors are from earlier attempts.
func (w *Worker) noteBlockedKey(s *failures.Streak, j *job, earlierErrors int) {
	hasFailedBefore := j.failures.Failed > 0 || earlierErrors > 0
	isReplay := j.parked != nil && j.parked.Reason == yekbar.ReasonReplayed
	if w.keepsOrder(j) && !hasFailedBefore && !isReplay {
		s.AddKey(j.message.OrderingKey)
	}
}

// pauseIfOverdue begins a self-pause if enough messages wait behind failed ones, or if no good
// message has followed a burst of unreadable messages in time.
func (w *Worker) pauseIfOverdue(ctx context.Context) {
	w.countWaiting(ctx, w.unfitDatabase)
	if err := w.unfitDatabase.PauseIfOverdue(); err != nil {
		w.beginDatabasePause(errors.Unwrap(err))
	}

	w.countWaiting(ctx, w.failingHandler)
	if err := w.failingHandler.PauseIfOverdue(); err != nil {
		w.beginSelfPause(ctx, errors.Unwrap(err))
	}
}

// countWaiting counts the held messages behind the failed messages of a streak. It asks the database,
// because effects and messages that were parked earlier wait there without passing this worker.
func (w *Worker) countWaiting(ctx context.Context, s *failures.Streak) {
	keys := s.KeysToCount()
	if len(keys) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, request.Timeout)
	defer cancel()

	filter := storage.HeadFilter{NoErrors: true}
	filter.Consumer = w.consumer.Name()
	filter.Limit = s.Limit()

	waiting := 0
	for _, key := range keys {
		filter.OrderingKey = key
		held := 0
		for _, err := range w.store.Heads(ctx, filter) {
			if err != nil {
				w.log.Debug("the messages behind failed ones can't be counted now", "error", err)
				return
			}
			held++
		}

		// One of them is the failed message.
		waiting += max(0, held-1)
	}
	s.CountWaiting(waiting)
}
