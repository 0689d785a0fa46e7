package worker

import (
	"errors"
	"time"

	"github.com/yekbar-go/yekbar"
)

// A delivery may have no ID yet, because yekbar.Config.ID has asked for a retry, or because a
// function of that Config has panicked. The worker tries such a delivery again, but never parks it,
// because that would need a made-up ID.

// identityFailure returns the error if a function of the user has failed while storedClaim asked
// for the job's ID. The next call of that function may succeed.
func (j *job) identityFailure() error {
	answer := j.claim.Load()
	if answer == nil || answer.err == nil {
		return nil
	}

	// If an IdentityError wraps no error, no function has failed. The message has no usable ID.
	var unusable *yekbar.IdentityError
	if errors.As(answer.err, &unusable) && unusable.Err == nil {
		return nil
	}
	return answer.err
}

// retryUnidentified lets a delivery without an ID wait in the worker or at the broker.
func (w *Worker) retryUnidentified(j *job, delay time.Duration) decision {
	if w.mayRetryHere() {
		return retryHere(delay)
	}
	return w.postpone(j, delay)
}
