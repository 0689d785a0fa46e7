package operate

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/prune"
	"github.com/yekbar-go/yekbar/internal/records/survey"
)

// A consumer that was removed from the code looks like one whose workers have crashed. Only a
// person can tell them apart. The audit log remembers that, until a worker runs again.

// ConfirmRemoval returns the command after which nobody misses a consumer's workers.
func ConfirmRemoval(consumer string) Command {
	return Run("consumers confirm", consumer).With("--removed").WithReason()
}

// PlanConfirmRemoval notes that a consumer, an effect or an HTTP handler no longer runs, on purpose.
// It deletes nothing.
func (o *Operator) PlanConfirmRemoval(ctx context.Context, consumer string) (*Plan[Change], error) {
	if _, err := o.Known(ctx, consumer); err != nil {
		return nil, err
	}
	parked, err := o.store.Tally(ctx, yekbar.HeldFilter{Consumer: consumer, State: yekbar.StateParked, Limit: 1}, 1)
	if err != nil {
		return nil, err
	}
	if parked.Count > 0 {
		return nil, Refused("%q has parked messages, which would wait for ever. Let a worker finish them. Or give each one up, by its ID in ", consumer).
			Then(Mention("parked list"), ": ", Run("erase", "ID").Set("--consumer", consumer).With("--force").WithReason())
	}

	c := Change{Action: audit.ConfirmRemoval, Consumer: consumer}
	c.Outcome = "its workers are no longer missed, until one runs again; its claims, and any subscription at a broker, stay"
	return planOne(c, func(ctx context.Context, by yekbar.Actor) error {
		return o.store.Record(ctx, yekbar.AuditEntry{Action: audit.ConfirmRemoval, Consumer: consumer, By: by})
	}), nil
}

// IsRemoved reports whether a person has confirmed a consumer's removal, and no worker has run
// since. A parked message, an unknown call or a pause still needs attention, so then it is false.
//
// It reads nothing for one that runs. If the audit log can't be read, it returns false.
func (o *Operator) IsRemoved(ctx context.Context, c *Consumer, now time.Time) bool {
	needed := c.Parked > 0 || c.Reasons[yekbar.ReasonUnknown] > 0 || c.Paused != nil
	if c.SeenAt.IsZero() || now.Sub(c.SeenAt.Time) <= prune.Every || needed {
		return false
	}
	return o.removedSince(ctx, c.Name, c.SeenAt.Time)
}

// removedSince is survey.RemovedSince. If the audit log can't be read, it returns false.
func (o *Operator) removedSince(ctx context.Context, consumer string, seenAt time.Time) bool {
	removed, err := survey.RemovedSince(ctx, o.store, consumer, seenAt)
	return removed && err == nil
}

// confirmTimeout limits the time in which an interrupted command still confirms a removal again.
const confirmTimeout = 5 * time.Second

// keepingRemoval returns the function that a command calls after it has moved a consumer's
// watermark. The database records that move as a worker's sign of life, which would end a removal.
// So if the consumer is removed now, the function confirms that again.
func (o *Operator) keepingRemoval(ctx context.Context, consumer string, by yekbar.Actor) (keep func() error, err error) {
	c, err := o.Known(ctx, consumer)
	if err != nil {
		return nil, err
	}
	if !o.removedSince(ctx, consumer, c.SeenAt) {
		return func() error { return nil }, nil
	}

	by.Reason = "it stays removed after yekbar prune"
	return func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), confirmTimeout)
		defer cancel()
		return o.store.Record(ctx, yekbar.AuditEntry{Action: audit.ConfirmRemoval, Consumer: consumer, By: by})
	}, nil
}
