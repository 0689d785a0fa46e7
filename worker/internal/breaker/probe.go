package breaker

import (
	"errors"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/callerror"
)

// This file decides when a worker tries again after a fault of its surroundings, without I/O.
// The pauses stay short, because the fault's end may go unnoticed for that long.

var (
	// ProbeBackoff is the usual pause between two probes; see gate.
	ProbeBackoff = yekbar.Backoff{Min: 500 * time.Millisecond, Max: 5 * time.Second}
)

const (
	// quickestProbe is the shortest pause between two probes, before its random part.
	quickestProbe = 20 * time.Millisecond
	// QuickProbes is how many probes for each message follow quickly. Then all have failed
	// again, and only new messages are worth the hurry. Effects have no such end, because a
	// new one waits behind all that are due.
	QuickProbes = 3
	// PausedRetry is the delay of a message that failed because of the database or the
	// release. With standBack, it makes 30 s.
	PausedRetry = 24 * time.Second
)

// A Burst counts the messages and probes of a self-pause.
type Burst struct {
	Messages int
	Probes   int // see QuickProbes
}

// probePause returns the pause before the next probe, after so many have failed.
//
// Messages that fail in a row may all be of one tenant, and good ones may wait behind them.
// So the more there are, the faster the worker passes them, up to LongestBurst.
func probePause(r Result, failures int) time.Duration {
	backoff := ProbeBackoff
	if n := r.Burst.Messages; r.Finding == SelfPaused && n < LongestBurst && r.Burst.Probes < QuickProbes*n {
		backoff.Max = max(backoff.Max/time.Duration(n), quickestProbe)
	}
	return backoff.Pause(failures)
}

// Harmless reports whether many probes may fail with this error. They may not if a service has
// asked for a pause, or if each one leaves a message that may have taken effect: at once, or
// unless the fault ends soon.
func Harmless(err error) bool {
	if errors.Is(err, callerror.ErrNoRequest) { // as for many effects after a restore
		return true
	}
	unclear, boundary := (*callerror.UnclearError)(nil), (*yekbar.BoundaryError)(nil)
	if (errors.As(err, &unclear) && (unclear.Brief || unclear.Retry == callerror.Never)) || (errors.As(err, &boundary) && boundary.Escaped) {
		return false
	}
	_, asked := yekbar.RetryPause(err)
	return !asked
}

// LongestBurst is how many bad messages in a row the worker passes at full speed, and
// how many it remembers.
const LongestBurst = 5000
