package memstore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/displaced"
	"github.com/yekbar-go/yekbar/internal/records/prune"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

// A consumerRow is the store's record of a consumer.
type consumerRow struct {
	subscription string
	renamedTo    string // "" unless this is a former name
	moveWaits    bool   // see storage.Registration.PauseFirst
	settings     string
	pruning      storage.Pruning
	pass         prune.Pass
	paused       bool
	pausedBy     yekbar.Actor
	pausedAt     time.Time
	savedAt      time.Time // when its positions were saved
}

// consumer returns a consumer's row, or a new one. The caller holds the lock.
func (s *backend) consumer(name string) consumerRow {
	if c, ok := s.consumers[name]; ok {
		return c
	}
	return consumerRow{pruning: storage.Pruning{FirstSeen: s.now()}}
}

// Register implements storage.Backend.
func (s *backend) Register(ctx context.Context, r storage.Registration) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("memstore: register consumer %q: %w", r.Consumer, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.consumer(r.Consumer)
	if c.renamedTo != "" && slices.Contains(r.FormerNames, c.renamedTo) { // the rename is reversed
		c.renamedTo, c.settings, c.paused, c.pausedBy = "", "", true, settings.Renamed() // until its claims are back
	}
	switch {
	case c.renamedTo != "":
		return &yekbar.RenamedError{Consumer: r.Consumer, Now: c.renamedTo}
	case c.subscription != "" && r.Subscription != "" && c.subscription != r.Subscription:
		return &yekbar.SubscriptionError{Consumer: r.Consumer, Stored: c.subscription, Subscription: r.Subscription}
	case r.Subscription != "":
		c.subscription = r.Subscription
	}
	for _, former := range r.FormerNames {
		if to := s.consumers[former].renamedTo; to != "" && to != r.Consumer && !slices.Contains(r.FormerNames, to) {
			return &yekbar.RenamedError{Consumer: former, Now: to}
		}
	}
	for _, former := range r.FormerNames {
		if former != r.Consumer && s.consumers[former].renamedTo == "" {
			c = s.rename(former, r, c)
		}
	}
	s.consumers[r.Consumer] = c
	return s.finishRenames(r)
}

// finishRenames moves the rows of all former names.
func (s *backend) finishRenames(r storage.Registration) error {
	for _, former := range slices.Sorted(maps.Keys(s.consumers)) {
		f := s.consumers[former]
		if f.renamedTo != r.Consumer {
			continue
		}
		if f.moveWaits && (r.PauseFirst || s.hasOpenClaims(former)) {
			return fmt.Errorf("memstore: register consumer %q: %w", r.Consumer, settings.ErrMoveWaits)
		}
		f.moveWaits = false
		s.consumers[former] = f
		s.moveAll(former, r.Consumer)
	}
	if c := s.consumers[r.Consumer]; c.pausedBy == settings.Renamed() {
		c.paused = false
		c.pausedBy = yekbar.Actor{}
		c.pausedAt = time.Time{}
		s.consumers[r.Consumer] = c
	}
	return nil
}

func (s *backend) hasOpenClaims(consumer string) bool {
	for k := range s.flying {
		if k.consumer == consumer {
			return true
		}
	}
	return false
}

// moveAll moves the rows of a former name to the new one, by the rules of
// storage.Backend.
func (s *backend) moveAll(former, name string) {
	var conflicts []*yekbar.HeldMessage
	displace := func(lost claimKey, kept claim) {
		h, ok := s.held[lost]
		if !ok {
			return
		}
		if conflict := displaced.AsConflict(h, name, kept.claimed()); conflict != nil {
			conflicts = append(conflicts, conflict)
		}
	}

	for k, old := range s.claims {
		if k.consumer != former {
			continue
		}
		to := claimKey{name, k.messageID}
		current, both := s.claims[to]
		formerWins := old.state == yekbar.StateApplied || (s.hasCalls(k) && !s.hasCalls(to))
		if !both || (formerWins && current.state != yekbar.StateApplied) {
			displace(to, old)
			delete(s.held, to)
			delete(s.attempts, to)
			delete(s.effects, to)
			s.claims[to] = old
			if h, ok := s.held[k]; ok {
				h.Consumer = name
				s.held[to] = h
			}
			if t, ok := s.attempts[k]; ok {
				s.attempts[to] = t
			}
			if s.hasCalls(k) {
				s.effects[to] = s.effects[k]
			}
		} else {
			displace(k, current)
		}
		delete(s.claims, k)
		delete(s.held, k)
		delete(s.attempts, k)
		delete(s.effects, k)
	}
	s.holdConflicts(conflicts)

	for k, t := range s.attempts {
		if k.consumer == former {
			if _, ok := s.attempts[claimKey{name, k.messageID}]; !ok {
				s.attempts[claimKey{name, k.messageID}] = t
			}
			delete(s.attempts, k)
		}
	}
	s.moveEntities(former, name)
	s.movePositions(former, name)
}

// holdConflicts stores the dead letters whose IDs have no claim yet. Each keeps its position.
func (s *backend) holdConflicts(conflicts []*yekbar.HeldMessage) {
	for _, h := range conflicts {
		k := claimKey{h.Consumer, h.MessageID}
		if _, claimed := s.claims[k]; claimed {
			continue
		}
		h.At = s.now()
		s.claims[k] = claim{state: h.State, fingerprint: h.Fingerprint, envelope: h.Envelope(), at: h.At}
		s.held[k] = copyHeld(*h)
	}
}

func (s *backend) movePositions(former, name string) {
	positions := maps.Clone(s.positions[former])
	if positions == nil {
		positions = map[string]string{}
	}
	maps.Copy(positions, s.positions[name])
	s.positions[name] = positions
	delete(s.positions, former)
}

// rename marks a former name. It returns c, the new name's row, with what the former
// name's row adds to it.
func (s *backend) rename(former string, r storage.Registration, c consumerRow) consumerRow {
	f, name := s.consumer(former), r.Consumer
	f.moveWaits = r.PauseFirst && (f.subscription != "" || !f.pruning.CalledAt.IsZero()) // else no worker has used it
	c.pruning = c.pruning.Merge(f.pruning)
	if f.paused && (!c.paused || c.pausedBy == settings.Renamed()) {
		c.paused = true
		c.pausedBy = f.pausedBy
		c.pausedAt = f.pausedAt
	}
	for n, other := range s.consumers {
		if other.renamedTo == former {
			other.renamedTo = name
			s.consumers[n] = other
		}
	}
	s.movePositions(former, name)
	c.settings, f.settings = cmp.Or(c.settings, f.settings), ""
	f.renamedTo, f.paused, f.pausedBy, f.pausedAt = name, true, settings.Renamed(), s.now()
	s.consumers[former] = f
	return c
}

// ConfirmSubscription implements storage.Backend.
func (s *backend) ConfirmSubscription(_ context.Context, consumer, subscription string, by yekbar.Actor) error {
	if err := by.Validate(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.consumer(consumer)
	c.subscription = subscription
	s.consumers[consumer] = c
	s.log(yekbar.AuditEntry{Action: audit.Confirm, Consumer: consumer, By: by})
	return nil
}

// SavePositions implements storage.Backend.
func (s *backend) SavePositions(_ context.Context, consumer string, positions map[string]string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.positions[consumer] == nil {
		s.positions[consumer] = map[string]string{}
	}
	maps.Copy(s.positions[consumer], positions)
	c := s.consumer(consumer)
	c.savedAt = s.now()
	s.consumers[consumer] = c
	return nil
}

// Positions implements storage.Backend.
func (s *backend) Positions(_ context.Context, consumer string) (map[string]string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.positions[consumer]), nil
}
