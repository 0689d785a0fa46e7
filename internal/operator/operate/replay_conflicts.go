package operate

import (
	"context"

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
	if err != nil {
		return false, err
	}
	return !refuse.BulkReplayChosen(c.HeldAs, IsEffect(consumer)), nil
}
