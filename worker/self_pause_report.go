package worker

import (
	"context"
	"log/slog"
	"time"

	"github.com/yekbar-go/yekbar"
)

// reportSelfPauseEvery is how often a worker repeats that its consumer has paused itself.
const reportSelfPauseEvery = 30 * time.Second

// selfPauseReport is the chore that tells the database whether the consumer has paused itself.
type selfPauseReport struct {
	attempts      yekbar.AttemptStore // nil: nothing is reported
	consumer      string
	unfit, broken *failureStreak
	log           *slog.Logger
	reportedAt    time.Time // zero: there is no report to remove
}

// inherit takes over the report of the last process. The next write repeats or removes it.
func (r *selfPauseReport) inherit() { r.reportedAt = time.Now().Add(-reportSelfPauseEvery) }

// inheritFrom calls inherit if the list of consumers shows a report. Its worker may have been killed.
func (r *selfPauseReport) inheritFrom(all []yekbar.ConsumerStatus) {
	for _, c := range all {
		if c.Name == r.consumer && !c.SelfPausedAt.IsZero() {
			r.inherit()
		}
	}
}

// write lets yekbar status and yekbar doctor see what Health says. The record
// under selfPauseID can't: it outlives a broken release while other workers are well. If
// a write fails, the next call repeats it.
//
// A worker that stops takes its report back, so that a rollback shows at once. Other workers
// that are still paused repeat theirs.
func (r *selfPauseReport) write(ctx context.Context, stopping bool) {
	var reason string
	switch {
	case r.attempts == nil:
		return
	case stopping:
	case r.unfit.problem() != nil:
		reason = "the database doesn't fit the handler"
	case r.broken.problem() != nil:
		reason = "the handler fails for every message"
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	var err error
	switch {
	case reason != "" && time.Since(r.reportedAt) >= reportSelfPauseEvery:
		_, err = r.attempts.AddFailure(ctx, r.consumer, yekbar.SelfPauseID, reason)
		if err == nil {
			r.reportedAt = time.Now()
		}
	case reason == "" && !r.reportedAt.IsZero():
		err = r.attempts.ClearAttempts(ctx, r.consumer, yekbar.SelfPauseID)
		if err == nil {
			r.reportedAt = time.Time{}
		}
	}
	if err != nil {
		r.log.Debug("the consumer's pause could not be reported to the database", "error", err)
	}
}
