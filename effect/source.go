package effect

import (
	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/planned"
	"github.com/yekbar-go/yekbar/outbox"
)

// Subscription is what the worker of an effect registers as its subscription.
const Subscription = "effects"

// newSource returns the source for one worker of the effect.
func (e *Effect[Tx]) newSource() *planned.Source {
	bell := &outbox.Bell{}
	if b, ok := yekbar.Find[outbox.Backend](e.store); ok {
		bell = b.OutboxBell()
	}
	s := planned.NewSource(Subscription, func() <-chan struct{} { return bell.EffectRung(e.Name()) })
	s.HeadStarts = e.config.Consumer.Tenant != nil
	if e.rates != nil {
		s.Rates = e.rates
		s.Interval = e.config.interval()
	}
	return s
}
