// Package headers names the inner headers, which Yekbar adds to a message for its own use. Users'
// code doesn't get them, publishers don't send them, and they are removed from a delivery.
package headers

// SentType and SentKey have the transport's type and ordering key, after yekbar.Config.Type and
// OrderingKey have replaced these. They are stored with a held message, so the names must never change.
const (
	SentType = "yekbar-sent-type"
	SentKey  = "yekbar-sent-key"
)

// IsInner reports whether name is that of an inner header.
func IsInner(name string) bool { return name == SentType || name == SentKey }
