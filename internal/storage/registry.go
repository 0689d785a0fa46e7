package storage

import (
	"context"

	"github.com/yekbar-go/yekbar"
)

// registry knows all consumers, their subscriptions, and their positions.
type registry interface {
	// Register stores a consumer the first time. Later it compares the
	// subscription, and returns a *SubscriptionError if it is another one.
	//
	// Before it returns, it moves the claims, held messages and other rows
	// of former names, in batches. The audit log, the figures of workers, links
	// and the state of a rate limit stay under the old name.
	// Of two claims of the same message, the applied one is kept, otherwise
	// the only one whose effect has begun a call, otherwise that of the new name.
	// If the other claim has a held message that is a conflict, the store
	// keeps that message as dead, with ReasonConflict and under a messageids.Held ID.
	// Each call also moves rows that came late, even without r.FormerNames.
	//
	// A former name is paused, and is refused with a *RenamedError. But if its
	// r.FormerNames has the newer name, the rename is reversed.
	Register(ctx context.Context, r Registration) error
	// ConfirmSubscription allows the consumer to read another subscription.
	ConfirmSubscription(ctx context.Context, consumer, subscription string, by yekbar.Actor) error

	// SavePositions stores up to where a consumer has acknowledged its messages, by partition. Other
	// partitions keep their positions. So a worker notices if the database was restored to an earlier
	// moment, or if a standby took over that lacked the last transactions.
	SavePositions(ctx context.Context, consumer string, positions map[string]string) error
	// Positions returns the saved positions by partition.
	Positions(ctx context.Context, consumer string) (map[string]string, error)
}

// A Registration describes a consumer. Its worker sends it to the database at the start.
type Registration struct {
	Consumer string
	// Subscription is the consumer's queue, topic or stream, as the adapter names
	// it. If it is "", it is neither stored nor compared.
	Subscription string
	// FormerNames are earlier names of the consumer. Everything that is stored
	// under them moves to Consumer.
	FormerNames []string
	// PauseFirst gives the workers of a former name time to stop. Register pauses the name,
	// moves nothing, and returns ErrTransient. A later call without PauseFirst moves the
	// rows, once those workers have no open claims.
	PauseFirst bool
}
