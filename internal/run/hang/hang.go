// Package hang reports a function of the user that doesn't return.
//
// Go can't stop such a function. So a Watch logs where it hangs, and has a warning until it
// returns. Handlers under a worker need no Watch, because the worker replaces their goroutine.
package hang

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/stack"
	"github.com/yekbar-go/yekbar/internal/run/standstill"
	"github.com/yekbar-go/yekbar/internal/run/warning"
	"github.com/yekbar-go/yekbar/internal/text/plain"
)

const (
	// defaultLimit is the time for a function that has no timeout.
	defaultLimit = 10 * time.Second
	// grace follows the limit. If the process stands still meanwhile, both begin again.
	grace = 5 * time.Second

	mend = "the work that needs its result waits. Give the call at that place a timeout, or remove it, and restart the process"
)

// A Watch has the hanging calls of one owner, such as a consumer. The zero value is ready for
// concurrent use.
type Watch struct {
	mu      sync.Mutex
	hanging []warning.Warning // one for each call
}

// A Call describes one call of a user's function.
type Call struct {
	Name    string        // of the function, such as "Config.ID"
	Message string        // the ID of its message, if that is known
	Limit   time.Duration // how long it may take; default: 10 s
	Log     *slog.Logger  // default: slog.Default()
}

// Run calls fn in the caller's goroutine, and reports it if it runs 5 s past its limit.
func (w *Watch) Run(c Call, fn func()) {
	r := &running{Call: c, returned: make(chan struct{})}
	timer := time.AfterFunc(cmp.Or(c.Limit, defaultLimit), func() { w.watchLate(r) })
	defer close(r.returned)
	defer timer.Stop()

	r.call(fn)
}

// Await returns the result of a function that the caller has begun with handling.Start, and reports
// it as Run does. ctx must end at the limit or before. Until then Await needs no timer, which saves
// four allocations for each message.
func (w *Watch) Await(ctx context.Context, c Call, result <-chan error) error {
	began := time.Now()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
	}

	for pause := range standstill.Of(ctx).Waits(began, max(0, c.Limit-time.Since(began))+grace, c.Limit+grace) {
		select {
		case err := <-result:
			return err
		case <-time.After(pause):
		}
	}
	defer w.report(c, stack.Current().Stack())()
	return <-result
}

// Result is Run for a function with one argument and one result.
func Result[In, Out any](w *Watch, c Call, fn func(In) Out, in In) (out Out) {
	w.Run(c, func() { out = fn(in) })
	return out
}

// Warnings returns a warning for each place at which a call hangs now.
func (w *Watch) Warnings() (all []warning.Warning) {
	w.mu.Lock()
	defer w.mu.Unlock()

	for _, found := range w.hanging {
		if !slices.Contains(all, found) {
			all = append(all, found)
		}
	}
	return all
}

// Is reports whether a warning comes from a Watch.
func Is(w warning.Warning) bool { return w.Mend == mend }

// A running is a call that has begun.
type running struct {
	Call
	returned chan struct{}
}

// call puts the address of r into the goroutine's printed stack, where watchLate finds it. Asking
// for the number of the goroutine instead would cost microseconds in each call.
//
//go:noinline
func (r *running) call(fn func()) {
	fn()
	runtime.KeepAlive(r)
}

// watchLate reports a call that has reached its limit, unless it returns within grace.
func (w *Watch) watchLate(r *running) {
	limit := cmp.Or(r.Limit, defaultLimit)
	for pause := range standstill.Of(context.Background()).Waits(time.Now().Add(-limit), grace, limit+grace) {
		select {
		case <-r.returned:
			return
		case <-time.After(pause):
		}
	}

	where := stack.Within(fmt.Sprintf("hang.(*running).call(%p", r))
	defer w.report(r.Call, where)()
	<-r.returned
}

// report logs a call that hangs, and keeps its warning until returned is called.
func (w *Watch) report(c Call, where stack.Stack) (returned func()) {
	found := warning.Warning{Text: c.Name + " hangs at " + cmp.Or(where.Place(), "an unknown place"), Mend: mend}
	log := plain.Logger(cmp.Or(c.Log, slog.Default()))
	if first := w.add(found); first {
		log.Error(found.Text+": "+found.Mend, "message", c.Message, "stack", where.String())
	}

	return func() {
		if last := w.remove(found); last {
			log.Info(c.Name+" has returned", "message", c.Message)
		}
	}
}

func (w *Watch) add(found warning.Warning) (first bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	first = !slices.Contains(w.hanging, found)
	w.hanging = append(w.hanging, found)
	return first
}

func (w *Watch) remove(found warning.Warning) (last bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	i := slices.Index(w.hanging, found)
	w.hanging = slices.Delete(w.hanging, i, i+1)
	return !slices.Contains(w.hanging, found)
}
