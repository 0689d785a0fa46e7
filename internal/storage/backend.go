package storage

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
)

// A Backend is all that a store does with Yekbar's tables outside the transactions of handlers. It is
// safe for concurrent use, and works with a pool of one connection. Each part is in the file of its subject.
type Backend interface {
	database
	heldMessages
	attemptCounts
	registry
	retention
	entityVersions
	workerMinutes
	effectCalls
	effectRates
	operations
	bulkChanges
	replayBatches
	surveys
	outbox
	settings.Store

	// Trail returns the reader of claims, links and stories.
	Trail() trail.Reader
	// Eraser returns the part of the store that removes content.
	Eraser() erasure.Eraser
}

// Of returns the Backend of a store, or of the store that a wrapper's method Unwrap leads to.
func Of(store any) (Backend, error) {
	backend, ok := yekbar.Find[Backend](store)
	if !ok {
		return nil, fmt.Errorf("a %T is no store: pass the result of pgxstore.New, sqlstore.New or memstore.New, or a type that embeds it", store)
	}
	return backend, nil
}

// outbox is the store's side of the package outbox.
type outbox interface {
	// OutboxQueue returns the table of messages.
	OutboxQueue() outboxtable.Queue
	// OutboxBell returns the store's bell.
	OutboxBell() *outboxtable.Bell
	// OutboxAdded must be called after a COMMIT that added messages and that the
	// store did not run itself. It wakes relays as the store does after its own
	// commits: it rings the bell, and announces the messages to other processes
	// if that is configured.
	OutboxAdded()
	// PauseRelays leases all lanes to recovery.NoRelay, or frees those that it has.
	PauseRelays(ctx context.Context, paused bool) error
}
