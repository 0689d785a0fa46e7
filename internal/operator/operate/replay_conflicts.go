package operate

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/refuse"
)

// mayReplayConflicts reports whether a bulk replay takes conflicts. For that, the person must choose
// them by their reason. Only the worker knows Config.ID, so it decides which of them are applied.
func (o *Operator) mayReplayConflicts(ctx context.Context, c Choice) (bool, error) {
	if c.HeldAs != yekbar.ReasonConflict {
		return false, nil
	}
	consumer, err := o.Known(ctx, c.Consumer)
	if err != nil || refuse.BulkReplayChosen(c.HeldAs, IsEffect(consumer)) {
		return false, err
	}

	activity, err := o.Activity(ctx, time.Hour)
	if err != nil {
		return false, err
	}
	series := activity.Consumers[c.Consumer]
	if series == nil {
		return true, nil
	}

	for _, w := range series.Workers {
		if w.Runs() && !w.checksConflicts {
			return false, Refused("the worker on %q runs an earlier release of Yekbar, which would apply every replayed conflict: upgrade or stop it first", w.Host)
		}
	}
	return true, nil
}
