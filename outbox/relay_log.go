package outbox

import (
	"time"

	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// loggedFailures is a series of failed calls of the database, as the log knows it.
type loggedFailures struct {
	causes      warning.Causes
	first, last time.Time
	lastCall    databaseCall
}

// logFailure logs each cause of a series once.
func (l *loop) logFailure(call databaseCall, err error) {
	if l.health.standstill().Recovering() {
		return
	}

	f := &l.logged
	if !f.causes.Any() {
		f.first = time.Now()
	}
	f.last = time.Now()
	f.lastCall = call
	if f.causes.IsNew(err) {
		l.config.Logger.Warn("yekbar/outbox: a call of the database failed; the relay tries again until it succeeds", "relay", l.config.Name, "call", string(call), "error", err)
	}
}

// logAnswer logs the end of a series. Another kind of call shows that only when the failures
// have stopped: with a full disk, reads succeed between the writes that fail.
func (l *loop) logAnswer(call databaseCall) {
	f := &l.logged
	ended := call == f.lastCall || time.Since(f.last) > l.config.Lease
	if ended && f.causes.Any() {
		l.config.Logger.Info("yekbar/outbox: the database answers again", "relay", l.config.Name, "after", time.Since(f.first))
		*f = loggedFailures{}
	}
}
