package flow

import (
	"time"
)

const (
	// HotHandler is the least time of a handler for that. A quicker one ends the line as soon.
	HotHandler = 20 * time.Millisecond
	// hotLine is the least time that the line's messages need together.
	hotLine = 2 * time.Second
	// HotBacklog is how many messages of a hot key are parked at full speed. Further ones are
	// parked at half the handler's speed, so that the rest of the backlog stays with the broker.
	HotBacklog = 5000
)

// IsHot reports whether a line of this length should be parked. If five keys or more share
// the room evenly, none is hot: they may be all that there are.
func (r PrefetchRule) IsHot(l Load, line int) bool {
	parkingIsQuicker := l.Handler >= HotHandler && l.Handler >= 2*(l.Message-l.Handler)
	return parkingIsQuicker && time.Duration(line)*l.Message >= hotLine && line > l.Behind/4 && r.crowded(l)
}
