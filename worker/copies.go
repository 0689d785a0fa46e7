package worker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/mark"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/text/plain"
	"github.com/yekbar-go/yekbar/worker/internal/breaker"
)

// Several copies of a message may be in live workers at the same time. A producer may have repeated
// it, and with MQTT each replica gets every message. The claim lets one copy run at a time. This
// file keeps the other copies from doing harm:
//
//   - A copy must not keep a handler from other messages. If the running copy is slow, the others
//     wait in the worker, and not for the claim's lock: see awaitCopy and attempt.ClaimWait.
//   - Copies must not use up the attempts faster than one delivery would. Those that fail together
//     count as one attempt, and the message is parked at once. That makes all copies duplicates.
//     A copy that finds a new failure of another one waits, as if it had failed itself.
//
// crash_marker.go and crash_signature.go keep a running copy from passing for a crash.

const (
	// A copy is slow once a job has waited for it for slowCopy. For slowCopyLasts after that, all
	// deliveries wait for a claim only for briefClaimWait. Most handlers end within that time.
	slowCopy       = 500 * time.Millisecond
	slowCopyLasts  = 5 * time.Second
	briefClaimWait = 50 * time.Millisecond

	// Failures count as one attempt if they are at most togetherWithin older than the last one's start.
	togetherWithin = 400 * time.Millisecond

	// longestCopyPause limits the wait of a copy after another one has failed. By then the message
	// is usually applied or parked, so that this copy can be acknowledged.
	longestCopyPause = 5 * time.Second
)

// copyBackoff is the pause before a job looks again whether its copy still runs.
var copyBackoff = yekbar.Backoff{Min: 200 * time.Millisecond, Max: inFlightPause}

// isHeldByCopy reports whether an attempt has failed because another transaction holds the claim of
// its message.
func isHeldByCopy(err error) bool {
	concernsOtherRow := errors.Is(err, mark.ErrOwnRecord) || errors.Is(err, mark.ErrEntityBusy)
	return mark.IsOwn(err, yekbar.ErrInFlight) && !concernsOtherRow
}

// awaitCopy decides about a delivery whose claim another transaction holds. That transaction may
// still roll back, so the delivery must not be acknowledged yet. asked is when the job asked for
// the claim.
func (w *Worker) awaitCopy(j *job, asked time.Time) jobResult {
	// The copy may run for long, and other messages must not wait for its end.
	if !j.suspicion.IsSuspect() {
		w.clearDoubt(j)
	}

	j.timesAwaited++
	pause := copyBackoff.Pause(j.timesAwaited)

	if j.timesAwaited == 1 {
		j.awaitsSince = asked
	} else {
		// MySQL can't refuse a lock in less than a second. The job must not take a handler for
		// most of its time.
		pause = max(pause, min(4*time.Since(asked), longestCopyPause))
	}

	if now := time.Now(); now.Sub(j.awaitsSince) >= slowCopy {
		w.slowCopyMet.Store(&now)
	}
	return w.waitForOther(j, pause)
}

// waitForOther lets a delivery wait for a pause, because of another copy or another process. It
// stays in the worker if there is room: as a redelivery it would need a crash marker.
func (w *Worker) waitForOther(j *job, pause time.Duration) jobResult {
	next := retryHere(pause)
	if !w.mayRetryHere() {
		next = w.postpone(j, max(pause, inFlightPause))
	}
	return jobResult{decision: next, finding: breaker.Answered}
}

// ClaimWait implements handling.Watcher.
func (a *attempt) ClaimWait(usual time.Duration) time.Duration {
	first := a.jobs[0]
	if first.parked != nil {
		return usual
	}

	// A batch that has waited in vain is divided, and each part asks for its claims again.
	batchHasWaited := len(a.tried) > 1 && time.Since(a.began) >= usual

	switch {
	case a.awaitsCopy:
		return 0
	case batchHasWaited, a.w.meetsSlowCopies():
		return min(usual, briefClaimWait)
	default:
		return usual
	}
}

// meetsSlowCopies reports whether a job has lately waited for a slow copy.
func (w *Worker) meetsSlowCopies() bool {
	at := w.slowCopyMet.Load()
	return at != nil && time.Since(*at) < slowCopyLasts
}

// readFailures tells a delivery how often its message has failed. If another copy has failed since
// the job last ran or waited, this attempt would come too early, and the job waits instead. decided
// says that the handler must not run now.
func (w *Worker) readFailures(ctx context.Context, j *job) (result jobResult, decided bool) {
	wasTried := j.mayMeetCopies()

	failed, err := w.countFailures(ctx, j)
	if err != nil {
		return w.notRecorded(j, "read the attempts of a message", err), true
	}
	if failed <= j.failures.Failed {
		return jobResult{}, false
	}

	j.failures.Failed = failed
	j.seenBefore = true
	if !wasTried {
		return jobResult{}, false
	}
	return w.waitForOther(j, min(w.config.Backoff.Pause(failed), longestCopyPause)), true
}

// mayMeetCopies reports whether the job has failed or waited in this worker. Another copy of its
// message may have failed since.
func (j *job) mayMeetCopies() bool { return j.timesAwaited > 0 || len(j.failures.Errors) > 0 }

// withoutFailuresOfCopies returns how many attempts the recorded failures of a message stand for.
// The last of them is that of an attempt which began at began, and whose job knew of known
// failures before. The job has missed the others. Recent ones come from copies that ran back to
// back with it, and don't count. Older ones come from earlier deliveries.
func withoutFailuresOfCopies(recorded storage.Attempts, known int, began time.Time) int {
	attempts := recorded.Failed
	others := recorded.Errors[:max(0, len(recorded.Errors)-1)]

	for _, text := range slices.Backward(others) {
		_, stamp := plain.Unstamp(text)
		if attempts == known+1 || began.Sub(stamp.At) > togetherWithin {
			return attempts
		}
		attempts--
	}

	// The store keeps only the last errors, and all of them are recent.
	return known + 1
}

// withoutErrorsOfCopies removes the n errors before the last one. They are no attempts of their own,
// and would make the pause before the next attempt grow.
func withoutErrorsOfCopies(errs []string, n int) []string {
	last := len(errs) - 1
	if last < 1 {
		return errs
	}
	return slices.Concat(errs[:max(0, last-n)], errs[last:])
}
