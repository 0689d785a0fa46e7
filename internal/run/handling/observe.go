package handling

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"

	"github.com/yekbar-go/yekbar/internal/run/hang"
	"github.com/yekbar-go/yekbar/internal/run/stack"
	"github.com/yekbar-go/yekbar/internal/text/plain"
)

// observerPanics is for the whole process, because its parts share one Observer.
var observerPanics stack.Seen

// Observe calls the method Observe of a yekbar.Observer. If that or its end panics, the
// operation goes on, and the stack is logged once. Otherwise a fault in telemetry would end
// the process, and good messages would be blamed for the crash. hangs reports an Observer
// that doesn't return. log may be nil.
func Observe[Op, End any](ctx context.Context, log *slog.Logger, hangs *hang.Watch, observe func(context.Context, Op) (context.Context, func(End)), op Op) (observed context.Context, end func(End)) {
	// After a panic, the operation goes on with its own context.
	observed = ctx
	defer survive(log)

	call := hang.Call{Name: "the Observer", Log: log}
	var observerEnd func(End)
	hangs.Run(call, func() { observed, observerEnd = observe(ctx, op) }) //nolint:fatcontext // Run calls it once
	if observed == nil {
		observed = ctx
	}

	if observerEnd == nil {
		return observed, nil
	}
	return observed, func(e End) {
		defer survive(log)
		hangs.Run(call, func() { observerEnd(e) })
	}
}

// survive recovers from a panic of the Observer, and logs it once for each place in the code. It
// must be deferred.
func survive(log *slog.Logger) {
	value := recover() //nolint:revive // survive is deferred
	if value == nil {
		return
	}

	s := stack.Parse(debug.Stack())
	if place := s.PanicPlace(); observerPanics.First(place) {
		plain.Logger(cmp.Or(log, slog.Default())).Error("yekbar: the Observer panicked; messages go on, but their telemetry is incomplete until it is repaired",
			"error", fmt.Sprint(place, ": ", value), "stack", s.String())
	}
}
