package worker

import (
	"errors"
	"time"

	"github.com/yekbar-go/yekbar"
)

// This file retries a delivery for which Config.ID has asked for a retry, or a function of the
// Config has panicked. It is never parked: it would need a yekbar.HeldID, and workers of earlier
// releases apply such a message without asking for its ID.

// identityFailure returns the error with which a function of the user has failed storedClaim.
// Its next call may succeed.
func (j *job) identityFailure() error {
	c := j.claim.Load()
	if c == nil || c.err == nil {
		return nil
	}
	if bad := (*yekbar.IdentityError)(nil); errors.As(c.err, &bad) && bad.Err == nil {
		return nil
	}
	return c.err
}

// retryUnidentified lets a delivery without an ID wait in the worker or at the broker.
func (w *Worker) retryUnidentified(j *job, delay time.Duration) decision {
	if w.mayRetryHere() {
		return retryHere(delay)
	}
	return w.postpone(j, delay)
}
