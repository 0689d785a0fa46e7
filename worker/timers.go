package worker

import (
	"context"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/parts/planned"
)

// A timer is a parked message that a transaction has set. Like the worker of an effect, the worker
// of a timer has no broker. Package timers decides which due timers may fire.

// timerState holds what only the worker of a timer needs. Other workers have the zero value.
type timerState struct {
	source *planned.TimerSource

	// polling has a value while a poll runs, or while a test keeps the worker from polling.
	polling chan struct{}

	// stalled says that the timers of the last poll had to wait for their consumer. Only Worker.poll uses it.
	stalled bool
}

// useTimers sets the worker up for timers, if src is a source of timers.
func (w *Worker) useTimers(src broker.Source) {
	if source, ok := src.(*planned.TimerSource); ok {
		w.timers.source = source
		w.timers.polling = make(chan struct{}, 1)
		w.poller.longestPause = pollPlanned
	}
}

func (w *Worker) firesTimers() bool { return w.timers.source != nil }

// hasNoBroker reports whether all messages come from the database.
func (w *Worker) hasNoBroker() bool { return w.performsEffects() || w.firesTimers() }

// lockTimerPolls waits until the caller alone may poll for timers, or until ctx ends.
func (w *Worker) lockTimerPolls(ctx context.Context) (unlock func()) {
	if w.firesTimers() {
		select {
		case w.timers.polling <- struct{}{}:
			return func() { <-w.timers.polling }
		case <-ctx.Done():
		}
	}
	return func() {}
}

// admitTimers returns the leased messages that may run now, also with an error.
func (w *Worker) admitTimers(ctx context.Context, leased []*yekbar.HeldMessage) (ready []*yekbar.HeldMessage, err error) {
	w.timers.stalled = false
	if !w.firesTimers() || len(leased) == 0 {
		return leased, nil
	}

	// Each lease began at the database's time of this poll.
	last := slices.MaxFunc(leased, func(a, b *yekbar.HeldMessage) int { return a.Due.Compare(b.Due) })
	leasedAt := last.Due.Add(-w.leaseTime())

	ready, w.timers.stalled, err = w.timers.source.Admit(ctx, leased, leasedAt)
	return ready, err
}
