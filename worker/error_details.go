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

// This file tells people where and when a message has failed.

// stacks finds the stacks of a worker's handlers, and knows which were logged.
type stacks struct {
	goroutines    sync.Map // its keys are the stack.Goroutine of each handleBatches
	panics, hangs stack.Seen
	lastStuck     atomic.Pointer[stack.Stack]
}

// HandlerFailed implements handling.Watcher.
func (a *attempt) HandlerFailed(err error) error {
	if a.w.logPanic(a.messageName(), err) {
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

// logPanic reports whether err is a panic. It logs the stack of the first one at each place.
func (w *Worker) logPanic(message string, err error) bool {
	var p *yekbar.PanicError
	if !errors.As(err, &p) {
		return false
	}
	if s := stack.Parse(p.Stack); w.stacks.panics.First(s.PanicPlace()) {
		w.log.Error("a function has panicked; the stack is logged once for this place", "message", message, "error", p, "stack", s.String())
	}
	return true
}

// withPlace begins an error with the place of a stack, if that is known.
func withPlace(s stack.Stack, err error) error {
	if len(s) == 0 {
		return err
	}
	return fmt.Errorf("%s: %w", s.Place(), err)
}

// Stamped implements handling.Watcher.
func (a *attempt) Stamped(err error, message any) string {
	return a.w.stamped(err, message.(*yekbar.Message))
}

// stamped returns the text to store for the error of m, which may be nil.
func (w *Worker) stamped(err error, m *yekbar.Message) string {
	return errortext.Stamped(err, m, minutes.Release(w.config.Release))
}

// appendError returns the last nine errors of a job, and a new one.
func (w *Worker) appendError(j *job, failure error) []string {
	texts := j.failures.Errors
	return append(slices.Clone(texts[max(0, len(texts)-9):]), w.stamped(failure, j.message))
}
