package worker

import (
	"errors"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/callerror"
)

// This file decides when a worker tries again after a fault of its surroundings, without I/O.
// The pauses stay short, because the fault's end may go unnoticed for that long.

var (
	// probeBackoff is the usual pause between two probes; see gate.
	probeBackoff = yekbar.Backoff{Min: 500 * time.Millisecond, Max: 5 * time.Second}
)

const (
	// quickestProbe is the shortest pause between two probes, before its random part.
	quickestProbe = 20 * time.Millisecond
	// quickProbes is how many probes for each message follow quickly. Then all have failed
	// again, and only new messages are worth the hurry. Effects have no such end, because a
	// new one waits behind all that are due.
	quickProbes = 3
	// pausedRetry is the delay of a message that failed because of the database or the
	// release. With standBack, it makes 30 s.
	pausedRetry = 24 * time.Second
)

// A probeResult is what an attempt tells the gate.
type probeResult struct {
	state dbState
	burst burst // zero unless the probe was harmless
}

// A burst counts the messages and probes of a self-pause.
type burst struct {
	messages int
	probes   int // see quickProbes
}

// probePause returns the pause before the next probe, after so many have failed.
//
// Messages that fail in a row may all be of one tenant, and good ones may wait behind them.
// So the more there are, the faster the worker passes them, up to longestBurst.
func probePause(r probeResult, failures int) time.Duration {
	backoff := probeBackoff
	if n := r.burst.messages; r.state == dbSelfPaused && n < longestBurst && r.burst.probes < quickProbes*n {
		backoff.Max = max(backoff.Max/time.Duration(n), quickestProbe)
	}
	return backoff.Pause(failures)
}

// harmless reports whether many probes may fail with this error. They may not if a service has
// asked for a pause, or if each one leaves a message that may have taken effect: at once, or
// unless the fault ends soon.
func harmless(err error) bool {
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

// standBack returns how long a worker whose messages all fail leaves the parked ones to other
// processes, after it has found none that is due. It knows when its own are due, and would
// always be the first. retry is their delay.
func standBack(effects bool, retry time.Duration) time.Duration {
	if effects { // new ones are parked too, and must not wait that long
		return probeBackoff.Max
	}
	return retry + pollMax + time.Second
}
