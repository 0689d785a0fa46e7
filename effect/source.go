package effect

import (
	"context"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/outbox"
)

// Subscription is what the worker of an effect registers as its subscription.
const Subscription = "effects"

// A source delivers nothing: planned effects are parked messages, which the worker
// takes from the database. The source wakes the worker after each COMMIT in this
// process that planned effects. Workers of other processes look every second.
type source struct {
	bell   *outbox.Bell
	look   func()
	closed chan struct{}
	close  sync.Once

	rates    yekbar.RateStore
	interval time.Duration
}

func newSource(store any) *source {
	s := &source{bell: &outbox.Bell{}, look: func() {}, closed: make(chan struct{})}
	if b, ok := yekbar.Find[outbox.Backend](store); ok {
		s.bell = b.OutboxBell()
	}
	return s
}

// OnPlanned tells the source how to wake the worker, which calls it before Receive.
func (s *source) OnPlanned(look func()) { s.look = look }

// RateLimit tells the worker about Config.Rate.
func (s *source) RateLimit() (yekbar.RateStore, time.Duration) { return s.rates, s.interval }

// SharedSettings implements broker.Agreeing.
func (s *source) SharedSettings() map[string]string {
	if s.rates == nil {
		return map[string]string{"Rate": "off"}
	}
	return map[string]string{"Rate": "one call in " + s.interval.String()}
}

func (s *source) Receive(ctx context.Context, _ int) ([]broker.Delivery, error) {
	for {
		rung := s.bell.Rung()
		s.look()
		select {
		case <-rung:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-s.closed:
			return nil, broker.ErrClosed
		}
	}
}

func (s *source) Capabilities() broker.Capabilities {
	return broker.Capabilities{Subscription: Subscription, KeyAffinity: true, Order: broker.PerKey}
}

func (s *source) Close(context.Context) error {
	s.close.Do(func() { close(s.closed) })
	return nil
}
