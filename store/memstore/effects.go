package memstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
)

// PlanEffect implements storage.Session.
func (s session) PlanEffect(ctx context.Context, h *yekbar.HeldMessage, wait time.Duration) (yekbar.Claimed, error) {
	t := s.t
	if h.State != yekbar.StateParked {
		return yekbar.Claimed{}, t.claimFailed(fmt.Errorf("memstore: plan effect %q of %q: its state is %q; use %q", h.MessageID, h.Consumer, h.State, yekbar.StateParked))
	}
	if h.Ordered {
		if err := t.order(ctx, []*yekbar.Message{&h.Message}); err != nil {
			return yekbar.Claimed{}, err
		}
	}
	got, err := t.claim(ctx, yekbar.Claim{Consumer: h.Consumer, MessageID: h.MessageID, Fingerprint: h.Fingerprint, Envelope: h.Envelope(), Wait: wait})
	if err != nil || !got.Fresh {
		return got, err
	}
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	k := claimKey{h.Consumer, h.MessageID}
	own := t.claims[k]
	own.state = yekbar.StateParked
	t.claims[k] = own
	t.s.position++
	planned := copyHeld(*h)
	planned.Position = t.s.position
	t.planned = append(t.planned, planned)
	if t.s.config.Links {
		t.link(sqlvalue.EffectLink(ctx, h), 0)
		t.keyLinks = t.s.appendKeyLinks(t.keyLinks, sqlvalue.HeldKeyLinks(h))
	}
	return got, nil
}

// holdPlanned makes the planned effects of a committed transaction visible. The
// caller holds the lock.
func (s *backend) holdPlanned(hs []yekbar.HeldMessage) {
	for _, h := range hs {
		h.At = s.now()
		h.Due = h.At.Add(h.Delay)
		h.Delay = 0
		s.held[claimKey{h.Consumer, h.MessageID}] = h
	}
}

// EndEffect implements storage.Session.
func (s session) EndEffect(_ context.Context, consumer, messageID string) error {
	t := s.t
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	if err := t.usable(); err != nil {
		return err
	}
	t.effectsEnded = append(t.effectsEnded, claimKey{consumer, messageID})
	return nil
}

// ReadWatermark implements storage.Session.
func (s session) ReadWatermark(_ context.Context, consumer string) (time.Time, error) {
	t := s.t
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	return t.s.consumers[consumer].pruning.Watermark, t.usable()
}

// callsOf returns the record of an effect's calls, or an empty one. The caller holds
// the lock.
func (s *backend) callsOf(k claimKey) storage.EffectCalls {
	c := s.effects[k]
	c.Now, c.Answer = s.now(), slices.Clone(c.Answer)
	return c
}

// BeginCall implements storage.Backend.
func (s *backend) BeginCall(ctx context.Context, consumer, messageID string, version yekbar.Version, repeat time.Duration) (c storage.EffectCalls, begun bool, err error) {
	k := claimKey{consumer, messageID}
	err = s.whenLanded(ctx, "begin the call of an effect", k, func() error {
		err := s.checkVersion(k, version)
		if s.held[k].State != yekbar.StateParked {
			err = yekbar.ErrNotHeld
		}
		if err == nil {
			err = recovery.CheckCall(s.newestEntry(audit.Everyone, audit.Alarm).Detail, consumer)
		}
		if err != nil {
			return fmt.Errorf("memstore: begin the call of effect %q of %q: %w", messageID, consumer, err)
		}
		c = s.callsOf(k)
		begun = c.Begin(repeat)
		if begun {
			h := s.held[k]
			h.Version = "" // see mark
			s.effects[k], s.held[k] = c, h
		}
		return nil
	})
	return c, begun, err
}

// UndoCalls implements storage.Backend.
func (s *backend) UndoCalls(ctx context.Context, consumer, messageID string, c storage.EffectCalls) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, fmt.Errorf("memstore: record that the calls of effect %q of %q did nothing: %w", messageID, consumer, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	k := claimKey{consumer, messageID}
	stored, ok := s.effects[k]
	if !ok || stored.Calls != c.Calls {
		return false, nil
	}
	stored.Undone = stored.Calls
	stored.BegunAt = time.Time{}
	s.effects[k] = stored
	return true, nil
}

// SetAnswer implements storage.Backend.
func (s *backend) SetAnswer(ctx context.Context, consumer, messageID string, answer []byte) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("memstore: store the answer to effect %q of %q: %w", messageID, consumer, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if k := (claimKey{consumer, messageID}); s.hasCalls(k) {
		s.setAnswer(k, answer)
	}
	return nil
}

func (s *backend) setAnswer(k claimKey, answer []byte) {
	c := s.effects[k]
	c.Answer = append([]byte{}, answer...)
	s.effects[k] = c
}

// FindCalls implements storage.Backend.
func (s *backend) FindCalls(ctx context.Context, consumer string, messageIDs []string) (map[string]storage.EffectCalls, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("memstore: read the calls of the effects of %q: %w", consumer, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	found := map[string]storage.EffectCalls{}
	for _, id := range messageIDs {
		if k := (claimKey{consumer, id}); s.hasCalls(k) {
			found[id] = s.callsOf(k)
		}
	}
	return found, nil
}

func (s *backend) hasCalls(k claimKey) bool {
	_, ok := s.effects[k]
	return ok
}

// EffectDone implements storage.Backend.
func (s *backend) EffectDone(ctx context.Context, consumer, messageID string, version yekbar.Version, answer []byte, by yekbar.Actor) error {
	return s.act(ctx, yekbar.AuditEntry{Action: audit.Done, Consumer: consumer, MessageID: messageID, By: by, Detail: slices.Clone(answer)}, version, func(k claimKey, e *yekbar.AuditEntry) error {
		if _, ok := s.held[k]; !ok {
			return yekbar.ErrNotHeld
		}
		if answer != nil || s.effects[k].Answer == nil {
			s.setAnswer(k, answer)
		}
		s.tryAgain(k, e, s.now())
		return nil
	})
}

// RepeatEffect implements storage.Backend.
func (s *backend) RepeatEffect(ctx context.Context, consumer, messageID string, version yekbar.Version, key string, by yekbar.Actor) error {
	return s.act(ctx, yekbar.AuditEntry{Action: audit.Again, Consumer: consumer, MessageID: messageID, By: by}, version, func(k claimKey, e *yekbar.AuditEntry) error {
		if s.held[k].State != yekbar.StateDead {
			return yekbar.ErrNotHeld
		}
		c := s.effects[k]
		c.Undone = c.Calls
		c.BegunAt = time.Time{}
		c.Answer = nil
		if key != "" {
			c.Key = key
		}
		s.effects[k] = c
		s.tryAgain(k, e, s.now())
		return nil
	})
}

// AssumeCalled implements storage.Backend.
func (s *backend) AssumeCalled(ctx context.Context, consumer string, by yekbar.Actor) (n int, err error) {
	if err := errorsOf(ctx, by); err != nil {
		return 0, fmt.Errorf("memstore: assume that the effects of %q were called: %w", consumer, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, h := range s.held {
		c := s.effects[k]
		if k.consumer != consumer || c.Unclear() > 0 || c.Answer != nil {
			continue
		}
		c.Calls++
		c.BegunAt, c.CalledAt = h.At, s.now()
		s.effects[k] = c
		n++
	}
	s.log(yekbar.AuditEntry{Action: audit.Restored, Consumer: consumer, By: by})
	return n, nil
}

func errorsOf(ctx context.Context, by yekbar.Actor) error {
	if err := by.Validate(); err != nil {
		return err
	}
	return ctx.Err()
}
