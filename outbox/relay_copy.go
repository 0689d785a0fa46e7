package outbox

import (
	"context"
	"errors"

	"github.com/yekbar-go/yekbar/internal/records/recovery"
)

// In a copy of the database, a relay publishes nothing: see package recovery. It goes on leasing
// lanes, but doesn't use them. When the pause ends, the lanes count as new, so the relay reads
// them from their start.

// refuseCopy returns recovery.ErrCopy if messages that were just read come from a copy. It runs
// outside the loop.
func (l *loop) refuseCopy(ctx context.Context) error {
	isCopy, err := l.copies.Ask(ctx)
	if isCopy {
		return recovery.ErrCopy
	}
	return err
}

// fetched is answered for a fetch that may have called refuseCopy.
func (l *loop) fetched(call databaseCall, err error) bool {
	if !errors.Is(err, recovery.ErrCopy) {
		return l.answered(call, err)
	}

	l.answered(call, nil)
	l.pauseForCopy()
	return false
}

// pauseForCopy forgets all lanes and their rows.
func (l *loop) pauseForCopy() {
	l.dropAllLanes()
	l.unread = nil

	if !l.inCopy {
		l.inCopy = true
		l.health.expect(recovery.ErrCopy, 0, problem{recovery.CopySummary, recovery.ErrCopy})
		l.config.Logger.Error("yekbar/outbox: "+l.copies.Problem().Error(), "relay", l.config.Name)
	}
	l.health.explain(recovery.ErrCopy, l.copies.Problem())
}

// endPauseForCopy does nothing unless the relay was paused in a copy.
func (l *loop) endPauseForCopy() {
	if l.inCopy {
		l.inCopy = false
		l.health.end(recovery.ErrCopy)
		l.config.Logger.Info("yekbar/outbox: the relay was resumed", "relay", l.config.Name)
	}
}
