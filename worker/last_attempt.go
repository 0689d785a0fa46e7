package worker

import (
	"context"

	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// A handler can ask with yekbar.AttemptOf whether its attempt is the last. The answer comes from
// memory, because the handler may hold the only connection of the pool. A job knows its failures:
//
//   - A parked message has its count with it.
//   - For a redelivery or a retry, the worker reads the count before the handler runs.
//   - A first delivery is assumed to have none, which saves that read.
//
// The count can be too low. A broker may present a redelivery as a first delivery, and a copy of
// the message may fail in another process. So "not the last" is a promise: Worker.retryOrSetAside
// gives such a message another attempt, even if its failure shows that it has none left.

// TellAttempt implements handling.Watcher.
func (a *attempt) TellAttempt(messageID string) (number int, last bool) {
	w := a.w

	// A batch may have several copies of the message. A parked message runs alone, and may be
	// held under another ID than that of its claim.
	var copies []*job
	for _, j := range a.tried {
		if j.parked != nil || j.id() == messageID {
			copies = append(copies, j)
		}
	}

	// A stuck handler may ask after the end of its attempt, when its jobs belong to another one.
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ended || len(copies) == 0 {
		return 0, false
	}

	for _, j := range copies {
		number = max(number, w.attemptNumber(j))
	}
	last = number >= w.config.MaxAttempts && w.mayDieOfFailure(copies[0])
	for _, j := range copies {
		j.toldNotLast = !last
	}
	return number, last
}

// attemptNumber returns the count of failures that a job has if its running attempt fails.
func (w *Worker) attemptNumber(j *job) int {
	return j.failures.Failed + 1
}

// mayDieOfFailure reports whether a job without further attempts is stored as dead when it fails.
func (w *Worker) mayDieOfFailure(j *job) bool {
	return !w.failingHandler.PausesWith(j.id())
}

// countFailures returns how often a job's message has failed in all its deliveries.
func (w *Worker) countFailures(ctx context.Context, j *job) (int, error) {
	ctx, cancel := request.Detached(ctx)
	defer cancel()
	return w.store.CountFailures(ctx, w.consumer.Name(), j.id())
}
