package memstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// EndStandIn implements storage.Backend. A stand-in is a copy of a message that was parked under
// another ID, because a running handler had the claim own. If that claim doesn't exist now, the
// stand-in becomes the parked message. Otherwise it is deleted, unless conflict returns an error for
// the stored claim.
func (s *backend) EndStandIn(ctx context.Context, standInID string, own yekbar.Claim, conflict func(yekbar.Claimed) error) error {
	timeout := time.NewTimer(own.Wait)
	defer timeout.Stop()

	for {
		landed, err := s.endStandInIfLanded(standInID, own, conflict)
		if landed != nil {
			var inTime bool
			inTime, err = s.await(ctx, landed, timeout.C)
			if err == nil && !inTime {
				err = yekbar.ErrInFlight
			}
		}

		if err != nil {
			return fmt.Errorf("memstore: end the stand-in of message %q of consumer %q: %w", own.MessageID, own.Consumer, err)
		}
		if landed == nil {
			return nil
		}
	}
}

// endStandInIfLanded does the work of EndStandIn. If one of the two claims is in flight, it returns
// a channel to wait for instead.
func (s *backend) endStandInIfLanded(standInID string, own yekbar.Claim, conflict func(yekbar.Claimed) error) (landed <-chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	ownKey := claimKey{own.Consumer, own.MessageID}
	standInKey := claimKey{own.Consumer, standInID}
	for _, k := range []claimKey{ownKey, standInKey} {
		if f := s.flying[k]; f != nil {
			return f.landed, nil
		}
	}

	standIn := s.held[standInKey]
	if standIn.State != yekbar.StateParked {
		return nil, nil
	}

	old, hasClaim := s.claims[ownKey]
	hasClaim = hasClaim && !messageids.IsIgnored(old.result)
	if hasClaim {
		if err := conflict(old.claimed()); err != nil {
			return nil, err
		}
	}

	// The claim of the stand-in stays, because a worker takes a missing claim for a restore.
	ended := s.claims[standInKey]
	ended.state = yekbar.StateApplied
	s.claims[standInKey] = ended
	delete(s.held, standInKey)

	if !hasClaim {
		standIn.MessageID = own.MessageID
		standIn.Fingerprint = slices.Clone(own.Fingerprint)
		s.hold(ownKey, &standIn)
	}

	if h, isHeld := s.held[ownKey]; isHeld && (h.Ordered || !hasClaim) {
		h.Position = min(h.Position, standIn.Position)
		s.held[ownKey] = h
	}
	return nil, nil
}
