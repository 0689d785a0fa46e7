package verify

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
)

// A settling follows the broker and the state until both are at rest.
type settling struct {
	*trial
	begin time.Time

	rows    []string  // the state
	empty   bool      // the broker shows no message
	since   time.Time // when the broker last had a message, or the state changed
	certain bool      // the broker would show a message that a worker holds
}

// settle returns the state when the broker has no message left and the state has stopped
// changing. A state that is not the awaited one must stay for the time of patience. If the
// broker keeps a message for too long, settle returns the last state and errTimeout.
func (t *trial) settle(awaited func(state []string) bool, patience time.Duration) ([]string, error) {
	s := &settling{trial: t, begin: time.Now(), since: time.Now(), certain: !t.foreign.HidesDelivered}

	// The state must rest at least this long before a worker is ended. The pause grows each time,
	// so that a slow worker can finish.
	pause := quiet

	err := t.watch(func() (bool, error) {
		if atRest, err := s.look(); !atRest {
			return false, err
		}

		// A worker that hasn't made its change may still be handling the message. To end it
		// then would be a fault that is in no plan.
		wanted := patience
		beforeEnd := t.shortWait()
		if awaited(s.rows) {
			wanted = t.afterChange()
			beforeEnd = wanted
		}

		// On some brokers, only the end of the worker shows whether it still has the message.
		if !s.certain && olderThan(s.since, max(pause, beforeEnd)) {
			pause *= 4
			err := t.endWorker(t.Settle)
			if err == nil {
				s.certain, err = s.look()
			}
			if err != nil {
				return false, err
			}
		}
		return s.certain && olderThan(s.since, wanted), nil
	})
	return s.rows, err
}

// look reads the broker and then the state, and reports whether both are at rest.
func (s *settling) look() (atRest bool, err error) {
	wasEmpty := s.empty
	before := s.rows

	s.empty, err = s.brokerIsEmpty()
	if err != nil {
		return false, err
	}
	s.rows, err = s.state()
	if err != nil {
		return false, err
	}
	if s.empty && slices.Equal(s.rows, before) {
		return true, nil
	}

	changedAfterAcknowledgement := wasEmpty && s.empty
	if changedAfterAcknowledgement {
		s.longestLag = max(s.longestLag, time.Since(s.since))
	}

	// Something still moves, so the time of rest begins again.
	s.since = time.Now()
	s.certain = !s.foreign.HidesDelivered
	if olderThan(s.begin, s.timeLimit()) {
		return false, errTimeout
	}
	return false, nil
}

// afterChange returns how long the awaited state must stay before it counts. Some workers
// store a message, acknowledge it, and apply it later. They may apply it again as late.
func (t *trial) afterChange() time.Duration {
	lag := t.longestLag
	if t.clean != nil {
		lag = t.clean.longestLag
	}
	if t.patient {
		return t.Settle + 2*lag
	}
	return quiet + 2*lag
}

// shortWait is how long a worker gets for a change, if no verdict depends on that wait alone.
func (v *Verifier) shortWait() time.Duration { return max(v.Settle, v.Timeout/4) }

// longWait returns how long a change may be missing before it counts as lost. The repeat of a
// trial only confirms a result that has had the whole time.
func (t *trial) longWait() time.Duration {
	if t.plan.repeated {
		return t.shortWait()
	}
	return t.Timeout
}

// brokerIsEmpty reports whether all messages are acknowledged, as far as the broker shows.
func (t *trial) brokerIsEmpty() (bool, error) {
	empty, err := t.foreign.Empty(t.ctx)
	switch {
	case !errors.Is(err, brokers.ErrRefused):
		return empty, err
	case t.clean == nil:
		return false, &Failure{Problem: "The endpoint refuses the request again and again."}
	}
	return false, nil // it has accepted the same request before
}

// unacknowledged returns the Failure for the errTimeout of settle.
func (t *trial) unacknowledged() *Failure {
	return &Failure{Problem: fmt.Sprintf("After %v the message is still not acknowledged, or the state still changes.", t.Timeout), Likely: neverDone}
}
