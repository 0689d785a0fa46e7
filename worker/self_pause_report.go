package worker

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
)

// reportSelfPauseEvery is how often a worker repeats that its consumer has paused itself.
const reportSelfPauseEvery = 30 * time.Second

// reportSelfPause lets yekbar status and yekbar doctor see what Health says. The record
// under selfPauseID can't: it outlives a broken release while other workers are well. If
// a write fails, the next call repeats it.
func (w *Worker) reportSelfPause(ctx context.Context) {
	var reason string
	switch {
	case w.attempts == nil:
		return
	case w.unfit.problem() != nil:
		reason = "the database doesn't fit the handler"
	case w.broken.problem() != nil:
		reason = "the handler fails for every message"
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	var err error
	switch {
	case reason != "" && time.Since(w.reportedAt) >= reportSelfPauseEvery:
		if _, err = w.attempts.AddFailure(ctx, w.p.Name(), yekbar.SelfPauseID, reason); err == nil {
			w.reportedAt = time.Now()
		}
	case reason == "" && !w.reportedAt.IsZero():
		if err = w.attempts.ClearAttempts(ctx, w.p.Name(), yekbar.SelfPauseID); err == nil {
			w.reportedAt = time.Time{}
		}
	}
	if err != nil {
		w.log.Debug("the consumer's pause could not be reported to the database", "error", err)
	}
}
