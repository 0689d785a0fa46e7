package outbox

import (
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// headerRoom is how many bytes a publisher's MaxSize leaves for the headers and
// the ordering key.
const headerRoom = 4 << 10

// checkSize compares a message with the limits of the Config.
func (c Config) checkSize(m *yekbar.Message) error {
	headerBytes := len(m.OrderingKey)
	for _, h := range m.Header {
		headerBytes += len(h.Name) + len(h.Value)
	}
	size := len(m.Payload) + max(0, headerBytes-headerRoom)

	if c.MaxSize > 0 && size > c.MaxSize {
		return fmt.Errorf("its payload has %d bytes, its headers and ordering key %d: more than Config.MaxSize (%d): %w", len(m.Payload), headerBytes, c.MaxSize, broker.ErrTooLarge)
	}

	// Only the first matching route counts, as in the relay.
	for _, r := range c.Routes {
		if !r.matches(m.Topic) {
			continue
		}
		if limit := r.To.MaxSize(); limit > 0 && size > limit {
			return fmt.Errorf("its payload has %d bytes, its headers and ordering key %d: more than the publisher of the route %q takes (%d): %w", len(m.Payload), headerBytes, r.Pattern, limit, broker.ErrTooLarge)
		}
		break
	}
	return nil
}
