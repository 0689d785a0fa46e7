package memstore

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// Claim implements storage.Backend.
func (s *backend) Claim(_ context.Context, consumer, messageID string) (yekbar.Claimed, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c, ok := s.claims[claimKey{consumer, messageID}]
	if !ok {
		return yekbar.Claimed{}, fmt.Errorf("memstore: read the claim of message %q of consumer %q: %w", messageID, consumer, yekbar.ErrNoClaim)
	}
	return c.claimed(), nil
}

// FindClaims implements storage.Backend.
func (s *backend) FindClaims(_ context.Context, consumer, id string) ([]string, error) {
	if id == "" {
		return nil, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var found []string
	for k := range s.claims {
		_, _, itsID := yekbar.SplitIdentity(k.messageID)
		if k.consumer == consumer && (itsID == id || s.held[k].Message.ID == id) {
			found = append(found, k.messageID)
		}
	}
	slices.Sort(found)
	return found, nil
}

// LastApplied implements storage.Backend.
func (s *backend) LastApplied(_ context.Context, consumer string) (last time.Time, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, c := range s.claims {
		if k.consumer == consumer && c.state == yekbar.StateApplied {
			last = latest(last, c.at)
		}
	}
	return last, nil
}

// Consumers implements storage.Backend.
func (s *backend) Consumers(context.Context) ([]yekbar.ConsumerStatus, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]yekbar.ConsumerStatus{}
	statusOf := func(name string) yekbar.ConsumerStatus {
		if st, ok := all[name]; ok {
			return st
		}
		c := s.consumers[name]
		if c.renamedTo != "" { // only its rows are left
			return yekbar.ConsumerStatus{Name: name, Reasons: map[string]int64{}}
		}
		st := yekbar.ConsumerStatus{
			Name: name, Subscription: c.subscription, Watermark: c.pruning.Watermark, Reasons: map[string]int64{},
			Paused: c.paused, PausedBy: c.pausedBy, PausedAt: c.pausedAt, SeenAt: latest(c.pruning.CalledAt, c.savedAt),
		}
		if reasons := s.attempts[claimKey{name, storage.SelfPauseID}].errors; len(reasons) > 0 {
			st.SelfPausedAt, st.SelfPauseReason = st.SeenAt, reasons[len(reasons)-1] // attempts have no time here
		}
		return st
	}
	for name, c := range s.consumers {
		if c.renamedTo == "" {
			all[name] = statusOf(name)
		}
	}
	for k := range s.claims {
		all[k.consumer] = statusOf(k.consumer)
	}
	for _, h := range s.held {
		st := statusOf(h.Consumer)
		st.Reasons[h.Reason]++
		switch {
		case h.State == yekbar.StateDead:
			st.Dead++
		case st.Parked == 0 || h.At.Before(st.OldestParked):
			st.OldestParked = h.At
			fallthrough
		default:
			st.Parked++
		}
		all[h.Consumer] = st
	}
	return slices.SortedFunc(maps.Values(all), func(a, b yekbar.ConsumerStatus) int { return cmp.Compare(a.Name, b.Name) }), nil
}

// CountHeld implements storage.Backend.
func (s *backend) CountHeld(ctx context.Context, consumer string) (yekbar.ConsumerStatus, error) {
	all, err := s.Consumers(ctx)
	for _, c := range all {
		if c.Name == consumer {
			return c, err
		}
	}
	return yekbar.ConsumerStatus{Name: consumer, Reasons: map[string]int64{}}, err
}

// Held implements storage.Backend.
func (s *backend) Held(ctx context.Context, f yekbar.HeldFilter) iter.Seq2[*yekbar.HeldMessage, error] {
	return listHeld(ctx, s, storage.HeadFilter{HeldFilter: f}, func(h yekbar.HeldMessage) *yekbar.HeldMessage {
		h = copyHeld(h)
		return &h
	})
}

// listHeld lists copies of the held messages that a filter selects, newest first.
func listHeld[T any](ctx context.Context, s *backend, f storage.HeadFilter, copyOf func(yekbar.HeldMessage) *T) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		if err := ctx.Err(); err != nil {
			yield(nil, fmt.Errorf("memstore: list the held messages: %w", err))
			return
		}
		var copies []*T
		s.mu.Lock()
		for _, h := range s.filterHeld(f) {
			copies = append(copies, copyOf(h))
		}
		s.mu.Unlock()
		for _, h := range copies {
			if !yield(h, nil) {
				return
			}
		}
	}
}

// filterHeld returns the messages themselves. The caller holds the lock.
func (s *backend) filterHeld(f storage.HeadFilter) []yekbar.HeldMessage {
	var hs []yekbar.HeldMessage
	for k, h := range s.held {
		if is(f.Consumer, h.Consumer) && is(f.MessageID, h.MessageID) && is(f.Reason, h.Reason) && is(f.State, h.State) &&
			(f.After == 0 || h.Position < f.After) &&
			(f.OrderingKey == "" || (h.Ordered && h.Message.OrderingKey == f.OrderingKey)) &&
			(!f.Called || s.effects[k].Unclear() > 0 || s.effects[k].Answer != nil) {
			hs = append(hs, h)
		}
	}
	slices.SortFunc(hs, func(a, b yekbar.HeldMessage) int { return cmp.Compare(b.Position, a.Position) })
	return first(hs, f.Limit)
}

// is reports whether a value passes a filter. "" lets every value pass.
func is[T ~string](want, got T) bool { return want == "" || want == got }

// first returns the first rows of all, up to a limit. A limit of 0 is none.
func first[T any](all []T, limit int) []T {
	if limit > 0 {
		all = all[:min(limit, len(all))]
	}
	return all
}

// Audit implements storage.Backend.
func (s *backend) Audit(ctx context.Context, f yekbar.AuditFilter) iter.Seq2[*yekbar.AuditEntry, error] {
	return func(yield func(*yekbar.AuditEntry, error) bool) {
		if err := ctx.Err(); err != nil {
			yield(nil, fmt.Errorf("memstore: list the audit log: %w", err))
			return
		}
		for _, e := range s.filterAudit(f) {
			if f.NoDetail {
				e.Detail = nil
			}
			e.Detail, e.Errors = slices.Clone(e.Detail), slices.Clone(e.Errors)
			if !yield(&e, nil) {
				return
			}
		}
	}
}

func (s *backend) filterAudit(f yekbar.AuditFilter) []yekbar.AuditEntry {
	s.mu.Lock()
	defer s.mu.Unlock()
	var es []yekbar.AuditEntry
	for _, e := range slices.Backward(s.audit) {
		if is(f.Consumer, e.Consumer) && is(f.MessageID, e.MessageID) && is(f.Batch, e.Batch) && (f.After == 0 || e.ID < f.After) {
			es = append(es, e)
		}
	}
	return first(es, f.Limit)
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
