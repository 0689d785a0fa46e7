package worker

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
)

// In a copy of the database, effects are paused: see package recovery. A starting worker learns
// that from package operatorpause. This file is for a dump that is loaded under a running worker.

// unlessCopied returns the parked messages that poll has taken, if they may run. If they are the
// effects of a copy, it pauses the worker, and puts them back.
func (w *Worker) unlessCopied(ctx context.Context, taken []*yekbar.HeldMessage, leasedUntil time.Time) ([]*yekbar.HeldMessage, error) {
	if len(taken) == 0 {
		return nil, nil
	}

	isCopy, err := w.operatorPause.AskForCopy(ctx)
	switch {
	case err != nil:
		// The effects keep their leases. If they were put back, the next poll would take them at once.
		return nil, err
	case isCopy:
		w.putBack(taken, leasedUntil)
		return nil, nil
	}
	return taken, nil
}
