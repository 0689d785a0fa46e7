package memstore

import (
	"time"

	"github.com/yekbar-go/yekbar"
)

// MoveDueTimes does the work of yekbartest.Advance: it makes all future due times earlier by d, and
// moves none into the past.
func (s *backend) MoveDueTimes(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()

	now := s.now()
	move := func(due *time.Time) {
		if due.After(now) {
			*due = latest(now, due.Add(-d))
		}
	}

	for k, h := range s.held {
		move(&h.Due)
		if h.Reason == yekbar.ReasonTimer {
			move(&h.At)
		}
		s.held[k] = h
	}
	for _, row := range s.outbox.rows {
		move(&row.Due)
	}
	for _, key := range s.outbox.keys {
		move(&key.due)
	}
	for effect, rate := range s.rates {
		move(&rate.PausedUntil)
		rate.LastTurn = rate.LastTurn.Add(-d)
		s.rates[effect] = rate
	}
}
