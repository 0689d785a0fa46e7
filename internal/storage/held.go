package storage

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/reasons"
)

// heldMessages keeps the messages that a consumer could not apply, so that they can be acknowledged.
type heldMessages interface {
	// Hold stores h and its claim in one transaction, and deletes its attempts.
	// The claim gets h.Fingerprint and h.Envelope().
	//
	// If the message already has a claim, the claim's state decides:
	//
	//   - applied: nothing is written, and held is false, because the message took
	//     effect. But with ReasonBoundary the claim becomes dead: it doesn't prove
	//     that the change was committed.
	//   - parked: h replaces the held message and keeps its position.
	//   - dead: nothing is written, and held is true.
	//
	// That is for [AnyVersion]. [Unclaimed] stores only a message without a claim, or in place
	// of the claim of an ignored message. Another version replaces only that held message,
	// parked or dead, and keeps its position. Otherwise the error is ErrChanged.
	//
	// If the database can't take a message of this size, the error is ErrTooLarge, and
	// not ErrUnavailable.
	Hold(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (held bool, err error)
	// TakeDue returns up to limit parked messages of a consumer that are due, the
	// longest due first. Each becomes due again after lease, unless it was applied
	// or held again by then. A message that is Ordered waits until there is no
	// earlier held message of its key that is Ordered.
	TakeDue(ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error)
	// HeldKeys returns the ordering keys of the consumer's held messages that are
	// Ordered.
	HeldKeys(ctx context.Context, consumer string, filter KeyFilter) ([]string, error)

	// UnorderedKeys looks for the consumer's parked messages that are not Ordered, and have one of these
	// ordering keys. "" stands for the messages without a key. A key without such a message is left out.
	// No index has these keys, so UnorderedKeys reads all parked messages of the consumer.
	UnorderedKeys(ctx context.Context, consumer string, keys []string) (map[string]Positions, error)

	// Glance reports whether the consumer should call TakeDue, and, if withKeys is set, whether
	// HeldKeys may find any. It waits a few milliseconds for other callers.
	//
	// True is always a right answer. It is also the answer after an error, and on a server that
	// takes no writes: the worker's own call then reports the error.
	Glance(ctx context.Context, consumer string, withKeys bool) (due, keys bool)

	// ExpectHeadStarts says that new messages of the consumer may have a head start. So
	// TakeDue must not skip old due times.
	ExpectHeadStarts(consumer string)

	// RenewLease makes the message due after d, and returns that time. With l.Started, a
	// start that has not ended lasts as long.
	//
	// It changes nothing and returns the zero time unless the message is parked until l.Due:
	// somebody else has taken or changed it. It may do the same while the message is being applied.
	RenewLease(ctx context.Context, l Lease, d time.Duration) (due time.Time, err error)

	// ParkAll parks those of the messages that have no claim, as Hold does with storage.Unclaimed,
	// and in their order. They are parked messages of one consumer, with different IDs. One
	// transaction for all lets a worker park messages much faster than it applies them.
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

// A KeyFilter asks HeldKeys for a part of the keys. The zero value asks for all.
type KeyFilter struct {
	Among []string // if not empty: only these keys matter
	Limit int      // if not 0: any this many keys are enough
}

// Positions are the lowest and the highest position of some held messages.
type Positions struct{ First, Last int64 }

// A Lease is what TakeDue, or the last renewal, has given to a worker.
type Lease struct {
	Consumer, MessageID string
	Due                 time.Time // its end, exactly as the store returned it
	Started             bool      // the worker has also recorded a start
}

// StateOf returns the state of a message that is held for this reason: StateParked or
// StateDead. A reason that this release doesn't know counts as dead.
func StateOf(reason string) yekbar.State {
	if reasons.Of(reason).Parked {
		return yekbar.StateParked
	}
	return yekbar.StateDead
}
