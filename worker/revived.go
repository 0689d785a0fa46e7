package worker

import (
	"context"
	"errors"
	"time"

	"github.com/yekbar-go/yekbar"
)

// A restore under a running worker revives calls that were made already. The worker would
// repeat them before its next regular look for the witnesses. So it looks at once if it gets
// an old call after a pause. Calls that come in their order cost no query.

// unlessRevived returns the parked messages that may run. It puts the others back. Only poll calls it.
func (w *Worker) unlessRevived(ctx context.Context, hs []*yekbar.HeldMessage, leasedUntil time.Time) ([]*yekbar.HeldMessage, error) {
	if !w.performsEffects() || !w.chores.positions.witnesses.inDoubt(hs) {
		return hs, nil
	}
	err := w.chores.positions.checkWitnesses(ctx, nil, nil)
	if err == nil {
		return hs, nil
	}
	for _, h := range hs {
		if j := newParkedJob(h, leasedUntil); w.poller.take(j) {
			w.releaseParked(j)
		}
	}
	if errors.Is(err, yekbar.ErrBehindBroker) {
		w.stopForLoss(ctx, err)
		return nil, nil
	}
	return nil, err
}

// inDoubt notes the positions of calls that were just taken. It reports whether one is not
// newer than all earlier ones, and a failover may have happened since the last look.
func (x *witnesses) inDoubt(hs []*yekbar.HeldMessage) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	before, old := x.newestCall, false
	for _, h := range hs {
		old = old || h.Position <= before
		x.newestCall = max(x.newestCall, h.Position)
	}
	return old && (len(x.earlier) > 0 || x.inPause())
}
