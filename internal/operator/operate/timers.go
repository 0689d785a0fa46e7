package operate

import (
	"context"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
)

// IsTimer reports whether the messages of a consumer are timers. A timer that was set before its
// first worker has started has no subscription yet.
func IsTimer(c yekbar.ConsumerStatus) bool {
	return c.Subscription == recovery.Timers || c.Reasons[yekbar.ReasonTimer] > 0
}

// hasTimers is IsTimer for a consumer's name.
func (o *Operator) hasTimers(ctx context.Context, consumer string) (bool, error) {
	all, err := o.store.ListConsumers(ctx)
	return slices.ContainsFunc(all, func(c yekbar.ConsumerStatus) bool { return c.Name == consumer && IsTimer(c) }), err
}
