package outboxtable

import (
	"crypto/sha256"
	"time"

	"github.com/yekbar-go/yekbar"
)

// Lanes is the number of lanes. A hash of its ordering key gives each message a
// lane. Relays share the lanes among them.
const Lanes = 64

// An Addition is a list of messages that one call adds to a transaction.
type Addition struct {
	// Messages are added in this order. Each has an ID and a topic.
	Messages []*yekbar.Message
	// NotBefore is the earliest time at which the messages may be published, by
	// the database's clock. Zero: at once.
	NotBefore time.Time
	// After is the delay after which the messages may be published, by the
	// database's clock. 0: NotBefore counts.
	After time.Duration
	// Ordered lets the transaction wait, before the messages get their positions,
	// until all others have ended that added to the same ordering keys with
	// Ordered.
	Ordered bool
}

// LaneOf returns the lane of a message: by its ordering key, or by its ID if it
// has no key.
func LaneOf(m *yekbar.Message) int {
	key := m.OrderingKey
	if key == "" {
		key = m.ID
	}
	return int(hash(key)[0]) % Lanes
}

func hash(s string) []byte {
	sum := sha256.Sum256([]byte(s))
	return sum[:16]
}
