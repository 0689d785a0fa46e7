package abilities

import (
	"context"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// A PublisherSet has the abilities of one publisher. A field is nil if the publisher lacks it.
type PublisherSet struct {
	KeepingOrder broker.KeepingOrder // only from the publisher itself
	Addressed    broker.Addressed
	Watchful     Watchful
	Opening      Opening
}

// An Opening publisher may connect after the start. Until then it has no addresses.
type Opening interface {
	// Problem returns why it has not connected, or nil.
	Problem() error
	// Try connects, unless that is done.
	Try(ctx context.Context) (broker.Publisher, error)
}

// A Watchful publisher compares its settings with what it finds on the broker. Kafka's does so
// with its partitioner.
type Watchful interface {
	// NewWarnings returns the mistakes that the publisher has found since the last call. The
	// publisher decides how often it asks the broker.
	NewWarnings(ctx context.Context) []yekbar.Warning
}

// OfPublisher returns the abilities of a publisher.
func OfPublisher(p broker.Publisher) (s PublisherSet) {
	// An inner publisher can't speak for a wrapper's Publish. That may refuse one message, and
	// pass on the next of its key.
	s.KeepingOrder, _ = p.(broker.KeepingOrder)

	find(p, &s.Addressed)
	find(p, &s.Watchful)
	find(p, &s.Opening)
	return s
}

// HiddenOfPublisher returns a warning if the publisher is a wrapper that hides abilities.
func HiddenOfPublisher(p broker.Publisher) (_ yekbar.Warning, hidden bool) {
	return hiddenOf[broker.Publisher](p, "publisher", []feature{
		featureOf[broker.Addressed](p, "the comparison of the relays' destinations"),
		featureOf[Watchful](p, "the publisher's warnings"),
	})
}
