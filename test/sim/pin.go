package sim

import (
	"sync"
	"time"
)

// NATS with single_active pins one process, and gives the messages to another one when that pin
// lapses. The former owner learns of that only later. Meanwhile both handle the same messages, and
// only the claims and the held keys keep them in order.

// pinLasts is the longest time for which a former owner goes on.
const pinLasts = 30 * time.Second

// A pin is a source's belief that it has the turn. Its deliveries are lost when the pin ends.
type pin struct {
	ended chan struct{}
	once  sync.Once
}

// end may be called on a nil pin.
func (p *pin) end() {
	if p != nil {
		p.once.Do(func() { close(p.ended) })
	}
}

// takePin is called for a new connection. It needs the lock.
func (s *source) takePin() {
	if s.caps.KeyAffinity && s.p.on["pin"] {
		s.pin.end()
		s.pin = &pin{ended: make(chan struct{})}
	}
}

// lapsePin is called when the source has lost its turn. It needs the lock.
func (s *source) lapsePin() {
	if s.pin == nil {
		return
	}

	if !s.p.dead && time.Since(s.received) < time.Second {
		s.p.occurred("a former owner keeps its messages")
	}
	time.AfterFunc(s.p.upTo(pinLasts), s.pin.end)
}

// Lost hides from the process that the broker has taken the delivery back, until its pin has ended.
func (d *delivery) Lost() <-chan struct{} {
	if d.pin != nil {
		return d.pin.ended
	}
	return d.Delivery.Lost()
}
