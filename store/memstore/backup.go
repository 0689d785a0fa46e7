package memstore

import (
	"maps"
	"slices"
)

// Backup returns a new store with all that is committed now. Use it in place of s to test
// a database that was restored to this moment.
func (s *backend) Backup() *Store {
	b := NewWith(s.config)
	s.copyTo(b.backend)
	return b
}

// GoBackTo restores a Backup in place, also under running workers. No transaction may be open.
func (s *backend) GoBackTo(backup *Store) {
	backup = backup.backend.Backup() // nobody else waits for this one's lock
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.attempts)
	clear(s.positions)
	clear(s.outbox.rows)
	clear(s.outbox.keys)
	backup.backend.copyTo(s)
}

func (s *backend) copyTo(b *backend) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// The values of these maps are replaced, never changed, so both stores can share them.
	b.links, b.entities = slices.Clone(s.links), maps.Clone(s.entities)
	b.keyLinks = slices.Clone(s.keyLinks)
	b.rates = maps.Clone(s.rates)
	b.data, b.claims, b.held, b.effects, b.consumers = maps.Clone(s.data), maps.Clone(s.claims), maps.Clone(s.held), maps.Clone(s.effects), maps.Clone(s.consumers)
	b.audit = slices.Clone(s.audit)
	b.position = s.position
	b.ahead = s.ahead
	b.installation = s.installation
	b.isCopy = s.isCopy
	b.auditRemoved = s.auditRemoved
	b.minutes = maps.Clone(s.minutes)
	b.batches = slices.Clone(s.batches)
	for k, c := range s.attempts {
		c.errors = slices.Clone(c.errors)
		b.attempts[k] = c
	}
	for consumer, positions := range s.positions {
		b.positions[consumer] = maps.Clone(positions)
	}
	from, to := &s.outbox, &b.outbox
	to.last, to.order, to.lanes, to.relays = from.last, slices.Clone(from.order), from.lanes, maps.Clone(from.relays)
	for position, row := range from.rows {
		own := *row
		own.Errors, to.rows[position] = slices.Clone(row.Errors), &own
	}
	for name, key := range from.keys {
		own := *key
		to.keys[name] = &own
	}
}
