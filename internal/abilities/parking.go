package abilities

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
)

// A ParkingStore parks many messages in one transaction. That lets a worker park messages much
// faster than it applies them. With a store that can't, it calls Hold for each.
type ParkingStore interface {
	// ParkAll parks those of the messages that have no claim, as Hold does with yekbar.Unclaimed,
	// and in their order. They are parked messages of one consumer, with different IDs.
	//
	// It returns an answer for each message: Fresh if it was parked, and otherwise its old claim.
	// The claim of an ignored message stays too. If an Ordered message meets such a claim, the error
	// is yekbar.ErrChanged, because later messages of its key must not be parked before it.
	//
	// It waits for copies in flight for about as long as wait, and then returns yekbar.ErrInFlight.
	// After these two errors, no message is parked.
	ParkAll(ctx context.Context, messages []*yekbar.HeldMessage, wait time.Duration) ([]yekbar.Claimed, error)
}
