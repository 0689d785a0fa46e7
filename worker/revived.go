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
	if !w.performsEffects() || !w.restore.inDoubt(hs) {
		return hs, nil
	}
	err := w.restore.checkWitnesses(ctx)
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
