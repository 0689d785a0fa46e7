package yekbar

import "slices"

// Storable returns a copy of m as it is stored if it is parked or dead. The copy lacks the headers that
// m.Credentials names, as the message that a handler gets does. If Config.Type or OrderingKey has
// replaced a value of the transport, the copy has that value in a header of Yekbar's own.
//
// A header stays if Config.ID, Scope, Type, OrderingKey or Ignore would give another result without
// it. These functions read a parked message again, which must not turn it into another message.
func (c *Consumer[Tx]) Storable(m *Message) *Message { return c.withoutCredentials(m).storedForm() }

// withoutCredentials returns m, or a copy without the credentials that the Config doesn't need.
func (c *Consumer[Tx]) withoutCredentials(m *Message) *Message {
	if len(m.Credentials) == 0 {
		return m
	}

	// Usually nothing reads a credential.
	bare := m.withoutHeaders(m.Credentials...)
	whole, isKnown := c.readingOf(m)
	readsAlike := func(other *Message) bool {
		reading, ok := c.readingOf(other)
		return isKnown && ok && reading == whole
	}
	if readsAlike(bare) {
		return bare
	}

	kept := m.withoutHeaders()
	for _, name := range m.Credentials {
		if fewer := kept.withoutHeaders(name); readsAlike(fewer) {
			kept = fewer
		}
	}
	return kept
}

// A reading has the results of a Config's functions for one message.
type reading struct {
	claimKey    string // "" if the message has no usable ID
	messageType string
	orderingKey string
	skipped     bool
}

// readingOf calls the functions of the Config. ok is false if Config.ID has asked for a retry.
func (c *Consumer[Tx]) readingOf(m *Message) (r reading, ok bool) {
	key, err := c.keyOf(m.asSent())
	d := c.config.describe(m)
	return reading{key, d.message.Type, d.message.OrderingKey, d.skip != nil}, !asksForRetry(err)
}

// withoutHeaders returns a copy of m without these headers, and without the field Credentials.
func (m *Message) withoutHeaders(names ...string) *Message {
	c := *m
	c.Credentials = nil
	c.Header = slices.DeleteFunc(slices.Clone(m.Header), func(f HeaderField) bool { return slices.Contains(names, f.Name) })
	return &c
}
