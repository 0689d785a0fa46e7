package yekbar

import "sync/atomic"

// A message is read in two steps. "Describing" finds its type and its ordering key, and "identifying"
// its claim. Both may parse the payload, and the claim costs a hash. A worker needs the results long
// before it calls Process. So they stay in the message, and each step is done once for a delivery.
// A parked message is read anew each time, because a person or a new release may have changed it.

// Describe returns a copy of m with the values that Config.Type and Config.OrderingKey read. Process
// does this by itself, and also reports a field that can't be read. A worker needs it earlier, to keep
// the order.
//
// Pass the copy to the consumer's other methods, which then don't read the message again. It may
// also be described again, even by another consumer.
func (c *Consumer[Tx]) Describe(m *Message) *Message {
	p := &preparation{config: &c.config, description: c.config.describe(m.whole())}
	p.unchanged = p.description.message
	p.copy = *p.unchanged
	p.copy.notes.prepared = p
	p.description.message = &p.copy
	return &p.copy
}

// DescribeHeld is Describe for a held message, whose payload or Config may have changed since it was
// stored. The result can replace h.Message, also in the database.
func (c *Consumer[Tx]) DescribeHeld(h *HeldMessage) *Message {
	described := c.config.describe(h.storedMessage()).message
	stored := described.storedForm()

	// The headers are for the database. The notes let the worker describe or store the result again.
	stored.notes.sent = described.notes.sent
	return stored
}

// Ignores reports whether Config.Ignore keeps m from the handler. A worker never parks such a
// message, because its claim would then keep other messages with that ID from the handler.
func (c *Consumer[Tx]) Ignores(m *Message) bool {
	return c.config.Ignore != nil && ignores(c.describeOnce(m).skip)
}

// A preparation has the results for a message that comes from Describe.
type preparation struct {
	config    *Config  // of the consumer that has read the message
	copy      Message  // the result of Describe
	unchanged *Message // has the same fields as copy, unless the caller has changed that

	description description
	claim       atomic.Pointer[Claim] // nil until the message is identified; an error is never kept
}

// preparationOf returns nil unless m is a result of this consumer's Describe. It also returns nil if
// m was changed since, as a wrapper of the consumer may do.
func (c *Consumer[Tx]) preparationOf(m *Message) *preparation {
	p := m.notes.prepared
	if p == nil || p.config != &c.config || m != &p.copy || !m.hasFieldsOf(p.unchanged) {
		return nil
	}
	return p
}

// hasFieldsOf reports whether a copy of other is unchanged. It doesn't look into slices.
func (m *Message) hasFieldsOf(other *Message) bool {
	sameEvent := m.ID == other.ID && m.Source == other.Source && m.Subject == other.Subject && m.Time.Equal(other.Time)
	sameAddress := m.Type == other.Type && m.Topic == other.Topic && m.OrderingKey == other.OrderingKey
	sameContent := sameSlice(m.Header, other.Header) && sameSlice(m.Payload, other.Payload)
	sameAdvice := m.Resend == other.Resend && sameSlice(m.Unstable, other.Unstable) && sameSlice(m.Credentials, other.Credentials)
	return sameEvent && sameAddress && sameContent && sameAdvice
}

// sameSlice reports whether a and b are the same memory.
func sameSlice[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// describeOnce returns the description of a caller's message.
func (c *Consumer[Tx]) describeOnce(m *Message) description {
	if p := c.preparationOf(m); p != nil {
		return p.description
	}
	return c.config.describe(m.whole())
}

// identifyOnce returns the claim of a described message.
func (c *Consumer[Tx]) identifyOnce(m *Message) (Claim, error) {
	p := c.preparationOf(m)
	if p != nil {
		if claim := p.claim.Load(); claim != nil {
			return *claim, nil
		}
	}

	claim, err := c.identify(m)
	if err != nil {
		return Claim{}, err
	}
	claim.Envelope = c.config.envelopeFor(m, claim.Fingerprint)

	if p != nil {
		p.claim.Store(new(claim))
	}
	return claim, nil
}
