package worker

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/run/stack"
)

// This file adds details to the error of a message: the place in the user's code, the time, and
// the release.

// stacks finds the stacks of a worker's handlers, and remembers which were logged.
type stacks struct {
	goroutines sync.Map                    // a set: the stack.Goroutine of each handleBatches
	panics     stack.Seen                  // the places of panics that were logged
	hangs      stack.Seen                  // the places of stuck handlers that were logged
	lastStuck  atomic.Pointer[stack.Stack] // for Health
}

// HandlerFailed implements handling.Watcher. It logs the stack of a panic. To any other error of a
// late handler, it adds the place where that handler was waiting.
func (a *attempt) HandlerFailed(err error) error {
	if isPanic := a.w.logPanic(a.messageName(), err); isPanic {
		return err
	}
	if late := a.late.Load(); late != nil {
		return withPlace(*late, err)
	}
	return err
}

// messageName returns the name of the attempt's message, or "" for a batch.
func (a *attempt) messageName() string {
	if len(a.tried) != 1 {
		return ""
	}
	return a.tried[0].name()
}

// logPanic logs the stack if err is a panic, but only once for each place in the code.
func (w *Worker) logPanic(message string, err error) (isPanic bool) {
	var panicErr *yekbar.PanicError
	if !errors.As(err, &panicErr) {
		return false
	}

	where := stack.Parse(panicErr.Stack)
	if w.stacks.panics.First(where.PanicPlace()) {
		w.log.Error("a function has panicked; the stack is logged once for this place",
			"message", message, "error", panicErr, "stack", where.String())
	}
	return true
}

// withPlace puts the function, file and line of a stack in front of an error, if they are known.
func withPlace(s stack.Stack, err error) error {
	if len(s) == 0 {
		return err
	}
	return stack.WithPlace(fmt.Errorf("%s: %w", s.Place(), err), s.Place())
}

// Stamped implements handling.Watcher.
func (a *attempt) Stamped(err error, message any) string {
	return a.w.stamped(err, message.(*yekbar.Message))
}

// stamped returns the text to store for an error, with the time and the release. m is the message
// that has failed, and may be nil.
func (w *Worker) stamped(err error, m *yekbar.Message) string {
	return errortext.Stamped(err, m, minutes.Release(w.config.Release))
}

// errorsWith returns a copy of the job's last nine errors, followed by a new error. The job itself
// doesn't change.
func (w *Worker) errorsWith(j *job, failure error) []string {
	all := j.failures.Errors
	lastNine := all[max(0, len(all)-9):]
	return append(slices.Clone(lastNine), w.stamped(failure, j.message))
}
