package outbox

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// lanesMissing is the summary of the problem, and the subject of its concern.
const lanesMissing = "lanes of the outbox are missing: run yekbar migrate"

// A laneWatch is a relay's queue. It reports lanes whose rows somebody has deleted, because no
// relay publishes their messages. The relay goes on with the other lanes.
type laneWatch struct {
	outboxtable.Queue
	relay    *Relay
	reported atomic.Bool
}

// Lease implements Queue.
func (w *laneWatch) Lease(ctx context.Context, relay string, release []int, d time.Duration) (outboxtable.Leases, error) {
	got, err := w.Queue.Lease(ctx, relay, release, d)
	if err == nil {
		w.report(got.Missing)
	}
	return got, err
}

func (w *laneWatch) report(missing int) {
	r := w.relay
	wasReported := w.reported.Swap(missing > 0)

	switch {
	case missing > 0 && !wasReported:
		cause := fmt.Errorf("%w: table outbox_lanes lacks %d of its %d rows, so their messages wait", yekbar.ErrSchema, missing, outboxtable.Lanes)
		r.health.expect(lanesMissing, 0, problem{lanesMissing, cause})
		r.config.Logger.Error("yekbar/outbox: "+lanesMissing, "relay", r.config.Name, "error", cause)
	case missing == 0 && wasReported:
		r.health.end(lanesMissing)
		r.config.Logger.Info("yekbar/outbox: the lanes of the outbox are back", "relay", r.config.Name)
	}
}
