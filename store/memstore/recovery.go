package memstore

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar/internal/records/recovery"
)

// AssumeCalledSince is for yekbar recover. It records that the call of a held effect may
// have begun at any time from since until now, unless the effect has an answer.
func (s *backend) AssumeCalledSince(ctx context.Context, consumer, messageID string, since time.Time) error {
	k := claimKey{consumer, messageID}
	return s.whenLanded(ctx, "assume the call of", k, func() error {
		if _, held := s.held[k]; held {
			c := s.effects[k]
			c.Now = s.now()
			s.effects[k] = recovery.Assume(c, since)
		}
		return nil
	})
}

// PauseRelays is for yekbar pause --all. It takes all lanes of the outbox from the relays,
// or frees them again. A running relay notices that when it renews its lease.
func (s *backend) PauseRelays(ctx context.Context, paused bool) error {
	q := (*outboxQueue)(s)
	if !paused {
		return q.Leave(ctx, recovery.NoRelay)
	}
	o, err := q.lock(ctx, "pause the relays")
	if err != nil {
		return err
	}
	defer q.mu.Unlock()
	for i, lane := range o.lanes {
		o.lanes[i] = outboxLane{lane.token + 1, recovery.NoRelay, q.now().Add(recovery.ForGood)}
	}
	return nil
}
