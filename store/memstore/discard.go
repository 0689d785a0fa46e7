package memstore

import (
	"context"
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/heldcopy"
	"github.com/yekbar-go/yekbar/internal/records/refuse"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// Discard implements storage.Backend. The audit log keeps a copy of the
// message for Restore.
func (s *backend) Discard(ctx context.Context, consumer, messageID string, version yekbar.Version, by yekbar.Actor) error {
	return s.act(ctx, yekbar.AuditEntry{Action: audit.Discard, Consumer: consumer, MessageID: messageID, By: by}, version, func(k claimKey, e *yekbar.AuditEntry) error {
		h, ok := s.held[k]
		if !ok {
			return yekbar.ErrNotHeld
		}
		if err := heldcopy.Keep(e, &h); err != nil {
			return err
		}
		delete(s.held, k)
		s.setState(k, yekbar.StateDead)
		return nil
	})
}

// Forget implements storage.Backend. If the message is held, the audit log
// keeps a copy of it for Restore.
func (s *backend) Forget(ctx context.Context, consumer, messageID string, by yekbar.Actor) error {
	return s.act(ctx, yekbar.AuditEntry{Action: audit.Forget, Consumer: consumer, MessageID: messageID, By: by}, storage.AnyVersion, func(k claimKey, e *yekbar.AuditEntry) error {
		if _, ok := s.claims[k]; !ok {
			return yekbar.ErrNoClaim
		}
		if h, ok := s.held[k]; ok {
			if err := heldcopy.Keep(e, &h); err != nil {
				return err
			}
		}
		delete(s.claims, k)
		delete(s.held, k)
		delete(s.attempts, k)
		delete(s.effects, k)
		return nil
	})
}

// Restore implements storage.Backend.
func (s *backend) Restore(ctx context.Context, consumer, messageID string, by yekbar.Actor) error {
	return s.act(ctx, yekbar.AuditEntry{Action: audit.Restore, Consumer: consumer, MessageID: messageID, By: by}, storage.AnyVersion, func(k claimKey, _ *yekbar.AuditEntry) error {
		old, claimed := s.claims[k]
		if s.refusesRestore(k) {
			return fmt.Errorf("%w: it is %s", yekbar.ErrNotDiscarded, old.state)
		}
		if now := s.consumers[consumer].renamedTo; now != "" && !claimed {
			return refuse.RestoreAfterRename(now)
		}
		h, err := s.discarded(k)
		if err != nil {
			return err
		}
		if !claimed {
			if err := refuse.RestoreUnclaimed(h); err != nil {
				return err
			}
			old = claim{fingerprint: slices.Clone(h.Fingerprint), envelope: h.Envelope(), at: s.now()}
		}
		old.state = h.State
		if h.State == yekbar.StateParked {
			h.Due = s.now()
		}
		s.claims[k], s.held[k] = old, *h
		return nil
	})
}

// refusesRestore needs the lock.
func (s *backend) refusesRestore(k claimKey) bool {
	var held *yekbar.HeldMessage
	if h, ok := s.held[k]; ok {
		held = &h
	}
	return refuse.Restore(s.claims[k].state, held) != ""
}

// discarded reads the copy of a message from the audit log: the newest one. The
// entries of a consumer that was renamed keep its former name.
func (s *backend) discarded(k claimKey) (*yekbar.HeldMessage, error) {
	for _, e := range slices.Backward(s.audit) {
		if e.MessageID != k.messageID || (e.Consumer != k.consumer && s.consumers[e.Consumer].renamedTo != k.consumer) ||
			!audit.Of(e.Action).Discards(e.Detail) {
			continue
		}
		if e.Detail == nil { // erased or expired
			break
		}
		h, err := heldcopy.Decode(slices.Clone(e.Detail))
		if err != nil {
			return nil, err
		}
		h.Consumer = k.consumer
		h.MessageID = k.messageID
		return h, nil
	}
	return nil, yekbar.ErrNotDiscarded
}
