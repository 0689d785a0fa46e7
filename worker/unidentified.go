package worker

import (
	"errors"
	"sync"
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

// placeFailures counts the failures of such deliveries by their place, because the database
// counts only by ID. When it is full it starts anew, which gives them more attempts.
type placeFailures struct {
	mu     sync.Mutex
	counts map[string]int
}

func (p *placeFailures) add(place string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.counts == nil || len(p.counts) >= longestBurst {
		p.counts = map[string]int{}
	}
	p.counts[place]++
	return p.counts[place]
}
