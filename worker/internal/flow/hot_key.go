package flow

import "time"

// A hot key has so many messages that its line fills the worker, which then fetches nothing for
// other keys. The worker parks such a line in the database.

const (
	// HotHandler is the least time of a handler for which parking pays. A quicker handler ends the
	// line as soon as parking would.
	HotHandler = 20 * time.Millisecond

	// hotLine is the least time that the messages of a hot key's line need together.
	hotLine = 2 * time.Second

	// HotBacklog is how many messages of a hot key are parked at full speed. Further messages are
	// parked at half the handler's speed, so that the rest of the backlog stays with the broker.
	HotBacklog = 5000
)

// IsHot reports whether a key's line of this length should be parked.
func (r PrefetchRule) IsHot(l Load, lineLength int) bool {
	transaction := l.Message - l.Handler
	parkingIsQuicker := l.Handler >= HotHandler && l.Handler >= 2*transaction
	takesLong := time.Duration(lineLength)*l.Message >= hotLine

	// If five keys or more share the room evenly, none is hot: there may be no other keys.
	hasLargeShare := lineLength > l.Behind/4

	return parkingIsQuicker && takesLong && hasLargeShare && r.crowded(l)
}
