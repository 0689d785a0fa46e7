package abilities

import (
	"context"
	"time"
)

// A Lease is what yekbar.HoldingStore.TakeDue, or the last renewal, has given to a worker.
type Lease struct {
	Consumer, MessageID string
	Due                 time.Time // its end, exactly as the store returned it
	Started             bool      // the worker has also recorded a start
}

// A RenewalStore lets a worker keep a parked message for longer than its first lease.
// With a store that can't, workers take longer ones.
type RenewalStore interface {
	// RenewLease makes the message due after d, and returns that time. With l.Started, a
	// start that has not ended lasts as long.
	//
	// It changes nothing and returns the zero time unless the message is parked until l.Due:
	// somebody else has taken or changed it. It may do the same while the message is being applied.
	RenewLease(ctx context.Context, l Lease, d time.Duration) (due time.Time, err error)
}
