// Package headers names the headers that Yekbar adds to a message for its own use. Users' code
// doesn't get the inner ones, publishers don't send those, and they are removed from a delivery.
package headers

// SentType and SentKey have the transport's type and ordering key, after yekbar.Config.Type and
// OrderingKey have replaced these. They are stored with a held message, so the names must never change.
const (
	SentType = "yekbar-sent-type"
	SentKey  = "yekbar-sent-key"
)

// These headers of a timer say whom it waits for, and when it was set. They are stored too.
const (
	TimerConsumer = "Yekbar-Timer-Consumer" // the consumer whose handler has set it
	TimerKey      = "Yekbar-Timer-Key"      // the ordering key of that handler's message
	TimerSetAt    = "Yekbar-Timer-Set-At"   // every timer has this one
)

// IsInner reports whether name is that of an inner header.
func IsInner(name string) bool { return name == SentType || name == SentKey }
