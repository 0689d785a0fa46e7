package breaker

import (
	"errors"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/callerror"
)

// This file decides when a worker tries again after a fault of its surroundings, without I/O.
// The pauses stay short, because the fault's end may go unnoticed for that long.

// ProbeBackoff is the usual pause between two probes.
var ProbeBackoff = yekbar.Backoff{Min: 500 * time.Millisecond, Max: 5 * time.Second}

// PausedRetry is the delay of a message that has failed because of the database or the release.
// Together with the time in which the worker leaves parked messages to other processes, it is 30 s.
const PausedRetry = 24 * time.Second

const (
	// LongestBurst is how many bad messages in a row the worker passes at full speed, and how
	// many of them it remembers.
	LongestBurst = 5000

	// QuickProbes is how many quick probes a burst gets for each of its messages. By then all
	// of them have failed again, and only new messages are worth the hurry. Effects have no such
	// limit, because a new effect waits behind all effects that are due.
	QuickProbes = 3

	// quickestProbe is the shortest pause between two probes, before its random part is taken off.
	quickestProbe = 20 * time.Millisecond
)

// A Burst counts the messages and probes of a self-pause.
//
// Messages that fail in a row need not mean a broken release. They may all belong to one tenant,
// and good messages may wait behind them.
type Burst struct {
	Messages int
	Probes   int // see QuickProbes
}

// probePause returns the pause before the next probe, after so many failures.
func probePause(r Result, failures int) time.Duration {
	backoff := ProbeBackoff

	// The longer a burst is, the faster the worker passes it to reach the good messages.
	messages := r.Burst.Messages
	mayBeBurst := r.Finding == SelfPaused && messages < LongestBurst
	hasQuickProbes := r.Burst.Probes < QuickProbes*messages
	if mayBeBurst && hasQuickProbes {
		backoff.Max = max(backoff.Max/time.Duration(messages), quickestProbe)
	}

	return backoff.Pause(failures)
}

// Harmless reports whether it does no harm if many probes fail with this error.
func Harmless(err error) bool {
	// No request was sent. Many effects fail like this after a restore.
	if errors.Is(err, callerror.ErrNoRequest) {
		return true
	}

	// With these errors, each probe leaves a message of which nobody knows whether it took effect.
	// With Brief, a retry can still find that out, but only if the fault ends soon.
	var unclear *callerror.UnclearError
	if errors.As(err, &unclear) && (unclear.Brief || unclear.Retry == callerror.Never) {
		return false
	}
	var boundary *yekbar.BoundaryError
	if errors.As(err, &boundary) && boundary.Escaped {
		return false
	}

	_, serviceAsksForPause := yekbar.RetryPause(err)
	return !serviceAsksForPause
}
