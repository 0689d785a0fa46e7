package membroker

import "time"

// faults are the faults that a test has asked for. They are protected by Broker.mu.
type faults struct {
	outage      bool
	dropAcks    int
	dropReplies int
	repeat      int
	slowReceive time.Duration
}

// useFault reports whether a fault happens this time. left is how often it must still happen, and
// useFault counts it down.
func useFault(left *int) bool {
	if *left == 0 {
		return false
	}
	*left--
	return true
}

// SetOutage switches the broker off, or on again. While it is off, every call that
// needs it returns ErrOutage. Leases still end.
func (b *Broker) SetOutage(off bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults.outage = off
	b.wake()
}

// DropAcks loses the next n acknowledgements on their way to the broker.
func (b *Broker) DropAcks(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults.dropAcks = n
}

// DropAckReplies loses the replies to the next n acknowledgements: the broker has
// acknowledged the message, but Ack returns ErrOutage.
func (b *Broker) DropAckReplies(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults.dropReplies = n
}

// Repeat makes the broker deliver every message n more times after it was
// acknowledged. It applies to messages that are acknowledged after this call.
func (b *Broker) Repeat(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults.repeat = n
}

// SlowReceive makes every Receive wait for d first.
func (b *Broker) SlowReceive(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults.slowReceive = d
}

// LoseLeases ends the leases of all held deliveries of a topic at once.
func (b *Broker) LoseLeases(name string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := b.topic(name)
	for _, e := range t.all[t.done:] {
		if e.state == held {
			b.expire(e.delivery)
		}
	}
}

// Recreate deletes a topic and creates it again, empty. All its deliveries are
// lost. The numbers in Delivery.Coordinates start anew, as the sequences or
// offsets of most brokers do. Positions in the old topic mean the beginning of
// the new one.
func (b *Broker) Recreate(name string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := b.topic(name)
	for _, e := range t.all {
		d := e.delivery
		e.set(exhausted, nil)
		if d != nil {
			d.lose()
		}
	}
	t.all = nil
	t.done = 0
	t.trimmed = 0
	t.generation++
	b.wake()
}
