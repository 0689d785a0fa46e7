package effect

import "github.com/yekbar-go/yekbar/internal/parts/planned"

// Subscription is what the worker of an effect registers as its subscription.
const Subscription = "effects"

// newSource returns the source for one worker of the effect.
func (e *Effect[Tx]) newSource() *planned.Source {
	bell := e.backend.OutboxBell()
	s := planned.NewSource(Subscription, func() <-chan struct{} { return bell.EffectRung(e.Name()) })
	s.HeadStarts = e.config.Consumer.Tenant != nil
	if e.rates != nil {
		s.Rates = e.rates
		s.Interval = e.config.interval()
	}
	return s
}
