package sqlstore

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// AssumeCalledSince is for yekbar recover. It records that the call of a held effect may
// have begun at any time from since until now, unless the effect has an answer.
func (s *backend) AssumeCalledSince(ctx context.Context, consumer, messageID string, since time.Time) error {
	err := s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		if _, err := t.lockClaim(consumer, messageID); err != nil {
			return false, err
		}
		if h, err := t.lockHeld(consumer, messageID); err != nil || h == nil {
			return false, err
		}
		c, _, err := t.lockCalls(consumer, messageID)
		if err != nil {
			return false, err
		}
		var now query.Instant
		if _, err := query.One(t.Query, []any{&now}, "SELECT "+s.sql.Micros(s.sql.Clock())); err != nil {
			return false, err
		}
		c.Now = now.Time
		return true, t.setCalls(consumer, messageID, recovery.Assume(c, since))
	})
	if err != nil {
		return fmt.Errorf("sqlstore: assume that effect %q of %q was called: %w", messageID, consumer, err)
	}
	return nil
}

// PauseRelays is for yekbar pause --all. It takes all lanes of the outbox from the relays,
// or frees them again. A running relay notices that when it renews its lease.
func (s *backend) PauseRelays(ctx context.Context, paused bool) error {
	if !paused {
		return s.queue().Leave(ctx, recovery.NoRelay)
	}
	return s.queue().SeizeLanes(ctx, recovery.NoRelay, recovery.ForGood)
}
