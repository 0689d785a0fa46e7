package recovery

import "time"

// Relays are paused by leasing all lanes to a relay that doesn't exist. So the relays of
// every release obey, and none needs another query.
const (
	NoRelay = "(paused)"
	ForGood = 100 * 365 * 24 * time.Hour
)
