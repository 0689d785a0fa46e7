package recovery

import (
	"context"
	"time"
)

// Relays are paused by leasing all lanes to a relay that doesn't exist. So the relays of
// every release obey, and none needs another query.
const (
	NoRelay = "(paused)"
	ForGood = 100 * 365 * 24 * time.Hour
)

// A RelayStore can pause the relays of its outbox.
type RelayStore interface {
	// PauseRelays leases all lanes to NoRelay, or frees those that it has.
	PauseRelays(ctx context.Context, paused bool) error
}
