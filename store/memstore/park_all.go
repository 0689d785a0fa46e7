package memstore

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// ParkAll implements storage.Backend. It parks those of a consumer's messages that have no claim, all
// at once, and returns the old claims of the others. wait limits the wait for copies in flight.
func (s *backend) ParkAll(ctx context.Context, messages []*yekbar.HeldMessage, wait time.Duration) ([]yekbar.Claimed, error) {
	timeout := time.NewTimer(wait)
	defer timeout.Stop()

	for {
		claimed, landed, err := s.parkIfLanded(messages)
		if landed == nil {
			return claimed, err
		}

		inTime, err := s.await(ctx, landed, timeout.C)
		if err == nil && !inTime {
			err = yekbar.ErrInFlight
		}
		if err != nil {
			return nil, fmt.Errorf("memstore: park %d messages of consumer %q: %w", len(messages), messages[0].Consumer, err)
		}
	}
}

// parkIfLanded does the work of ParkAll. If a message is in flight, it returns a channel to wait
// for instead.
func (s *backend) parkIfLanded(messages []*yekbar.HeldMessage) (claimed []yekbar.Claimed, landed <-chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, h := range messages {
		k := claimKey{h.Consumer, h.MessageID}
		if f := s.flying[k]; f != nil {
			return nil, f.landed, nil
		}
		if h.Ordered && messageids.IsIgnored(s.claims[k].result) {
			return nil, nil, fmt.Errorf("memstore: park message %q of consumer %q: %w", h.MessageID, h.Consumer, yekbar.ErrChanged)
		}
	}

	for _, h := range messages {
		k := claimKey{h.Consumer, h.MessageID}
		if old, ok := s.claims[k]; ok {
			claimed = append(claimed, old.claimed())
			continue
		}
		s.hold(k, h)
		claimed = append(claimed, yekbar.Claimed{Fresh: true})
	}
	return claimed, nil, nil
}
