package memstore

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// RenewLease implements storage.Backend. It extends the lease of a parked message.
func (s *backend) RenewLease(ctx context.Context, l storage.Lease, d time.Duration) (due time.Time, err error) {
	if err := ctx.Err(); err != nil {
		return time.Time{}, fmt.Errorf("memstore: renew the lease of message %q of consumer %q: %w", l.MessageID, l.Consumer, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	k := claimKey{l.Consumer, l.MessageID}
	h := s.held[k]
	if h.State != yekbar.StateParked || !h.Due.Equal(l.Due) {
		return time.Time{}, nil
	}
	h.Due = s.now().Add(d)
	s.held[k] = h
	if a := s.attempts[k]; l.Started && !a.startUntil.IsZero() {
		a.startUntil = h.Due
		s.attempts[k] = a
	}
	return h.Due, nil
}
