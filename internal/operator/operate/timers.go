package operate

import (
	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
)

// IsTimer reports whether the messages of a consumer are timers. A timer that was set before its
// first worker has started has no subscription yet.
func IsTimer(c yekbar.ConsumerStatus) bool {
	return c.Subscription == recovery.Timers || c.Reasons[yekbar.ReasonTimer] > 0
}
