package memstore

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/heldcopy"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/records/refuse"
)

// act runs an operator's change of a message, and writes it to the audit log. It
// waits until no attempt of the message is in flight.
func (s *backend) act(ctx context.Context, e yekbar.AuditEntry, version yekbar.Version, fn func(claimKey, *yekbar.AuditEntry) error) error {
	if err := e.By.Validate(); err != nil {
		return err
	}
	k := claimKey{e.Consumer, e.MessageID}
	return s.whenLanded(ctx, e.Action, k, func() error {
		err := s.checkVersion(k, version)
		if err == nil {
			err = fn(k, &e)
		}
		if err != nil {
			return fmt.Errorf("memstore: %s: message %q of consumer %q: %w", e.Action, k.messageID, k.consumer, err)
		}
		s.log(e)
		return nil
	})
}

func (s *backend) setState(k claimKey, state yekbar.State) {
	c := s.claims[k]
	c.state = state
	s.claims[k] = c
}

// log adds an entry to the audit log. The caller holds the lock.
func (s *backend) log(e yekbar.AuditEntry) {
	e.ID, e.At = s.auditRemoved+int64(len(s.audit)+1), s.now()
	s.audit = append(s.audit, e)
}

// Record implements storage.Backend.
func (s *backend) Record(_ context.Context, e yekbar.AuditEntry) error {
	if err := e.By.Validate(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	e.Detail, e.Errors = bytes.Clone(e.Detail), slices.Clone(e.Errors)
	s.log(e)
	return nil
}

// RecordAfter is for relays, which keep the destinations of the outbox in the audit log. It writes
// e only if the newest entry with its consumer and message ID has the ID newest; 0: there is none.
func (s *backend) RecordAfter(_ context.Context, e yekbar.AuditEntry, newest int64) (written bool, err error) {
	if err := e.By.Validate(); err != nil {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.newestEntry(e.Consumer, e.MessageID).ID != newest {
		return false, nil
	}
	e.Detail = bytes.Clone(e.Detail)
	s.log(e)
	return true, nil
}

// newestEntry returns the newest audit entry about a message, or the zero entry. The caller holds
// the lock.
func (s *backend) newestEntry(consumer, messageID string) yekbar.AuditEntry {
	for i := range slices.Backward(s.audit) {
		if e := &s.audit[i]; e.Consumer == consumer && e.MessageID == messageID {
			return *e
		}
	}
	return yekbar.AuditEntry{}
}

// Replay implements storage.Backend.
func (s *backend) Replay(ctx context.Context, consumer, messageID string, version yekbar.Version, payload []byte, by yekbar.Actor) error {
	return s.replay(ctx, consumer, messageID, version, payload, by, false)
}

// ReplayAnyway implements storage.Backend.
func (s *backend) ReplayAnyway(ctx context.Context, consumer, messageID string, version yekbar.Version, payload []byte, by yekbar.Actor) error {
	return s.replay(ctx, consumer, messageID, version, payload, by, true)
}

func (s *backend) replay(ctx context.Context, consumer, messageID string, version yekbar.Version, payload []byte, by yekbar.Actor, anyway bool) error {
	return s.act(ctx, yekbar.AuditEntry{Action: audit.Replay, Consumer: consumer, MessageID: messageID, By: by}, version, func(k claimKey, e *yekbar.AuditEntry) error {
		h, ok := s.held[k]
		if !ok || h.State != yekbar.StateDead {
			return yekbar.ErrNotHeld
		}
		if err := refuse.Replay(h.Reason, payload != nil, anyway); err != nil {
			return err
		}
		if payload != nil {
			heldcopy.Remember(e, &h)
			if correction := heldcopy.Correction(e, h.Message.Payload, payload); correction != nil {
				s.log(*correction)
			}
			h.Message.Payload = slices.Clone(payload)
			s.held[k] = h
		}
		s.tryAgain(k, e, s.now())
		return nil
	})
}

// tryAgain parks a held message, and moves its attempts and errors to e. The caller
// holds the lock.
func (s *backend) tryAgain(k claimKey, e *yekbar.AuditEntry, due time.Time) {
	h := s.held[k]
	heldcopy.Remember(e, &h)
	h.State = yekbar.StateParked
	h.Reason = yekbar.ReasonReplayed
	h.Due = due
	h.Attempts = 0
	h.Errors = nil
	h.Version = ""
	if e.Batch != "" {
		h.Version = mark(e.Batch)
	}
	s.held[k] = h
	s.setState(k, yekbar.StateParked)
}

// MakeDue implements storage.Backend.
func (s *backend) MakeDue(ctx context.Context, consumer, messageID string, version yekbar.Version, by yekbar.Actor) error {
	return s.act(ctx, yekbar.AuditEntry{Action: audit.Due, Consumer: consumer, MessageID: messageID, By: by}, version, func(k claimKey, _ *yekbar.AuditEntry) error {
		h, ok := s.held[k]
		if !ok || h.State != yekbar.StateParked {
			return yekbar.ErrNotHeld
		}
		h.Due = s.now()

		// A timer then waits neither for its time nor for its consumer.
		if h.Reason == yekbar.ReasonTimer {
			h.Reason = yekbar.ReasonReplayed
			h.At = h.Due
		}
		s.held[k] = h
		return nil
	})
}

// SetPaused implements storage.Backend.
func (s *backend) SetPaused(ctx context.Context, consumer string, paused bool, by yekbar.Actor) error {
	if err := by.Validate(); err != nil {
		return err
	}
	if !paused {
		if err := recovery.CheckResume(ctx, s, consumer); err != nil {
			return fmt.Errorf("memstore: resume consumer %q: %w", consumer, err)
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.consumer(consumer)
	c.paused = false
	c.pausedBy = yekbar.Actor{}
	c.pausedAt = time.Time{}
	action := audit.Resume
	if paused {
		c.paused, c.pausedBy, c.pausedAt = true, by, s.now()
		action = audit.Pause
	}
	if c.renamedTo == "" { // a former name stays paused
		s.consumers[consumer] = c
	}
	s.log(yekbar.AuditEntry{Action: action, Consumer: consumer, By: by})
	return nil
}

// Paused implements storage.Backend.
func (s *backend) Paused(_ context.Context, consumer string) (by yekbar.Actor, paused bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.consumers[consumer]
	return c.pausedBy, c.paused, nil
}
