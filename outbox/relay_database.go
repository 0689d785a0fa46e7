package outbox

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// A databaseCall is a kind of call. Health judges each kind separately: with a full disk, reads
// succeed while writes fail.
type databaseCall string

const (
	callLease  databaseCall = "lease"
	callNext   databaseCall = "next"
	callWake   databaseCall = "wake"
	callRead   databaseCall = "read"
	callSettle databaseCall = "settle"
	callClean  databaseCall = "clean"
)

// repeatAfter is how soon a periodic call is due again after it has failed.
const repeatAfter = time.Second

// leastAnswerTime is the lowest time limit of ask, however short the lease is.
const leastAnswerTime = 5 * time.Second

// ask calls the database, outside the loop. The call has a time limit, because a connection
// whose other end is gone may stay silent for ever.
func (l *loop) ask(call databaseCall, f func(context.Context) error) error {
	return l.askWithin(call, max(l.config.Lease/3, leastAnswerTime), f)
}

// askWithin is ask with the given time limit for each try. After a transient error, such as a
// deadlock, it tries again at once, twice at most.
func (l *loop) askWithin(call databaseCall, longest time.Duration, f func(context.Context) error) error {
	l.health.asking(call)

	parent := l.working
	if call == callSettle {
		parent = l.ctx
	}
	try := func() error {
		ctx, cancel := context.WithTimeout(parent, longest)
		defer cancel()
		return f(ctx)
	}

	err := try()
	for n := 0; n < 2 && errors.Is(err, yekbar.ErrTransient); n++ {
		err = try()
	}
	return err
}

// answered handles the result of ask in the loop, and reports whether the call succeeded.
// After a failure the relay pauses before it calls the database again.
func (l *loop) answered(call databaseCall, err error) bool {
	if err == nil {
		l.health.end(call)
		l.backoff = backoff{}
		l.logAnswer(call)
		return true
	}

	if call != callSettle && l.working.Err() != nil {
		return false // the shutdown has cancelled it
	}

	l.health.explain(call, fmt.Errorf("%s: %w", call, err))
	l.backoff.failed(time.Now())
	l.logFailure(call, err)
	return false
}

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
		l.config.Logger.Warn("yekbar/outbox: a call of the database failed; the relay tries again until it succeeds",
			"relay", l.config.Name, "call", string(call), "error", err)
	}
}

// logAnswer logs the end of a series of failures. A success of the kind of call that failed last
// ends the series at once. A success of another kind counts only after a whole lease without a
// failure: with a full disk, reads succeed between the writes that fail.
func (l *loop) logAnswer(call databaseCall) {
	f := &l.logged
	ended := call == f.lastCall || time.Since(f.last) > l.config.Lease
	if ended && f.causes.Any() {
		l.config.Logger.Info("yekbar/outbox: the database answers again",
			"relay", l.config.Name, "after", time.Since(f.first))
		*f = loggedFailures{}
	}
}
