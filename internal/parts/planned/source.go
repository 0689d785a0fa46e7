// Package planned joins an effect or a timer to its worker. Its sources have the settings that only
// these workers need, so that the package worker exports nothing for them.
package planned

import (
	"context"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A Source delivers nothing: planned effects are parked messages, which the worker
// takes from the database. The source wakes the worker after each COMMIT in this
// process that planned its effect. Workers of other processes look every second.
type Source struct {
	// Rates keeps the effect's rate limit. It is nil without a limit.
	Rates storage.Backend
	// Interval is the time between two turns of that limit.
	Interval time.Duration
	// HeadStarts says that the effects of quiet tenants are planned as due in the past.
	HeadStarts bool
	// Wake makes the worker look for effects. The worker sets it before it calls Receive.
	Wake func()

	subscription string
	rung         func() <-chan struct{}
	closed       chan struct{}
	close        sync.Once
}

// NewSource returns a source without a rate limit. rung returns a channel that is closed
// after the next COMMIT that planned the effect.
func NewSource(subscription string, rung func() <-chan struct{}) *Source {
	return &Source{subscription: subscription, rung: rung, closed: make(chan struct{})}
}

// SharedSettings implements broker.Agreeing.
func (s *Source) SharedSettings() map[string]string {
	if s.Rates == nil {
		return map[string]string{"Rate": "off"}
	}
	return map[string]string{"Rate": "one call in " + s.Interval.String()}
}

// Receive implements broker.Source. It wakes the worker until ctx ends or the source is closed.
func (s *Source) Receive(ctx context.Context, _ int) ([]broker.Delivery, error) {
	for {
		rung := s.rung()
		s.Wake()
		select {
		case <-rung:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-s.closed:
			return nil, broker.ErrClosed
		}
	}
}

// OfAnEffect marks the Source for package abilities, which finds it behind a wrapper.
func (*Source) OfAnEffect() {}

// Capabilities implements broker.Source.
func (s *Source) Capabilities() broker.Capabilities {
	return broker.Capabilities{Subscription: s.subscription, KeyAffinity: true, Order: broker.PerKey}
}

// Close implements broker.Source.
func (s *Source) Close(context.Context) error {
	s.close.Do(func() { close(s.closed) })
	return nil
}
