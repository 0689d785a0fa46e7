package abilities

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
)

// A ParkingStore parks many messages in one transaction. That lets a worker park messages much
// faster than it applies them. With a store that can't, it calls Hold for each.
type ParkingStore interface {
	// ParkAll parks those of the messages that have no claim, as Hold does with storage.Unclaimed,
	// and in their order. They are parked messages of one consumer, with different IDs.
	//
	// It returns an answer for each message: Fresh if it was parked, and otherwise its old claim.
	// The claim of an ignored message stays too. If an Ordered message meets such a claim, the error
	// is yekbar.ErrChanged, because later messages of its key must not be parked before it.
	//
	// It waits for copies in flight for about as long as wait, and then returns yekbar.ErrInFlight.
	// After these two errors, no message is parked.
	ParkAll(ctx context.Context, messages []*yekbar.HeldMessage, wait time.Duration) ([]yekbar.Claimed, error)

	// EndStandIn ends a stand-in: a copy of a message that was parked under another ID, because a
	// running handler had the claim own. It does nothing if standInID is not parked.
	//
	// If the message has no claim, or that of an ignored message, the stand-in becomes the parked
	// message, due at once. Otherwise the stand-in is deleted, and an Ordered message that is held
	// behind it gets its position. In both cases the claim of standInID becomes applied.
	//
	// It waits for a copy in flight for about own.Wait, and then returns yekbar.ErrInFlight. It also
	// returns the error that conflict returns for an existing claim. Nothing changes then.
	EndStandIn(ctx context.Context, standInID string, own yekbar.Claim, conflict func(yekbar.Claimed) error) error
}
