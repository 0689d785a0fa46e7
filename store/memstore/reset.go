package memstore

import (
	"crypto/rand"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
)

// Reset does the work of yekbartest.Reset: it removes all that Yekbar has stored, and keeps the
// keys and values of handlers. The audit log gets one entry with this actor.
func (s *backend) Reset(by yekbar.Actor) {
	s.mu.Lock()
	defer s.mu.Unlock()

	clear(s.claims)
	clear(s.held)
	clear(s.attempts)
	clear(s.effects)
	clear(s.entities)
	clear(s.rates)
	clear(s.consumers)
	clear(s.positions)
	clear(s.minutes)
	s.batches = nil
	s.links = nil
	s.keyLinks = nil
	s.installation = rand.Text()
	s.isCopy = false

	// Running relays keep their lanes, and positions are not used again.
	clear(s.outbox.rows)
	clear(s.outbox.keys)
	s.outbox.order = nil
	for i, lane := range s.outbox.lanes {
		if lane.owner == recovery.NoRelay {
			s.outbox.lanes[i] = outboxLane{token: lane.token}
		}
	}

	s.auditRemoved += int64(len(s.audit))
	s.audit = nil
	s.log(yekbar.AuditEntry{Action: audit.Reset, By: by})
}

// auditIndex returns where the entry with this ID is in s.audit. It is negative for an entry
// that Reset has removed.
func (s *backend) auditIndex(id int64) int64 { return id - s.auditRemoved - 1 }
