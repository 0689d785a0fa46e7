package worker

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// A schedule says when each chore runs. Worker.schedule has the list.
type schedule []struct {
	span  span
	able  bool // false: this worker doesn't have the chore
	start starter
}

// A span says at which point of the shutdown a chore ends.
type span int

const (
	// whileReceiving ends when the queue is closed. Run waits for the chore after the handlers,
	// and before the last acknowledgements.
	whileReceiving span = iota
	// untilCancelled ends with the context of Run, or else after the last acknowledgements. Only
	// then does Run wait for the chore.
	untilCancelled
	// untilClosed ends last, after the source is closed. The chore must outlive its context.
	untilClosed
)

// A starter starts a chore. stop ends it, and waits for its end.
type starter func(context.Context) (stop func())

// start starts the chores of one span. stop ends them in reverse order.
func (s schedule) start(ctx context.Context, of span) (stop func()) {
	var stops []func()
	for _, chore := range s {
		if chore.span == of && chore.able {
			stops = append(stops, chore.start(ctx))
		}
	}
	return func() {
		for _, stopOne := range slices.Backward(stops) {
			stopOne()
		}
	}
}

// every repeats a call, with a pause before each one.
func every(pause time.Duration, call func(context.Context)) starter {
	return repeat(pause, pause, call)
}

// nowAndEvery repeats a call, with a pause after each one.
func nowAndEvery(pause time.Duration, call func(context.Context)) starter {
	return repeat(0, pause, call)
}

func repeat(first, later time.Duration, call func(context.Context)) starter {
	return func(ctx context.Context) (stop func()) {
		ctx, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() {
			for pause := first; ctx.Err() == nil && wait.For(ctx, pause); pause = later {
				call(ctx)
			}
		})
		return func() {
			cancel()
			running.Wait()
		}
	}
}
