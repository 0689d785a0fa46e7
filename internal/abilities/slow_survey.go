package abilities

import (
	"context"
	"errors"
	"iter"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// pageSize is how many whole messages are read from the store at a time.
const pageSize = 200

// A slowSurveyor is the Surveyor of a store that has none.
type slowSurveyor struct {
	store    yekbar.OperatorStore
	restores bool
}

func (s slowSurveyor) ListConsumers(ctx context.Context) ([]yekbar.ConsumerStatus, error) {
	return s.store.Consumers(ctx)
}

// Tally describes the newest messages, because a store lists those first.
func (s slowSurveyor) Tally(ctx context.Context, f yekbar.HeldFilter, _ int) (storage.Tally, error) {
	t := storage.Tally{Reasons: map[string]int64{}}
	for h, err := range s.store.Held(ctx, f) {
		if err != nil {
			return t, err
		}
		if t.Count == 0 || h.At.Before(t.Oldest) {
			t.Oldest = h.At
		}
		t.Reasons[h.Reason]++
		t.Count++
	}
	return t, nil
}

// Heads may select too much: it ignores Called.
func (s slowSurveyor) Heads(ctx context.Context, f storage.HeadFilter) iter.Seq2[*storage.Head, error] {
	return func(yield func(*storage.Head, error) bool) {
		// A store may hold a connection while it lists, and the caller may need it.
		for all, left := f.HeldFilter, f.Limit; ; {
			all.Limit = pageSize
			var page []*storage.Head
			for h, err := range s.store.Held(ctx, all) {
				if err != nil {
					yield(nil, err)
					return
				}
				page = append(page, HeadOf(h))
				all.After = h.Position
			}
			for _, h := range page {
				if f.OrderingKey != "" && (!h.Ordered || h.Message.OrderingKey != f.OrderingKey) {
					continue
				}
				left--
				if !yield(h, nil) || left == 0 {
					return
				}
			}
			if len(page) < pageSize {
				return
			}
		}
	}
}

// Discarded returns neither reasons nor errors: only the store can read its copies.
func (s slowSurveyor) Discarded(ctx context.Context, consumer string, limit int) (hs []*storage.Head, err error) {
	if !s.restores {
		return nil, nil
	}
	var found []*storage.Head
	seen := map[string]bool{}
	for e, err := range s.store.Audit(ctx, yekbar.AuditFilter{Consumer: consumer}) { // newest first
		if err != nil {
			return nil, err
		}
		discards := audit.Of(e.Action).Content == audit.Copy
		if seen[e.MessageID] || (!discards && e.Action != audit.Restore) {
			continue
		}
		seen[e.MessageID] = true
		if discards && e.Detail != nil {
			found = append(found, &storage.Head{HeldMessage: yekbar.HeldMessage{Consumer: consumer, MessageID: e.MessageID, At: e.At, Position: e.ID}})
		}
	}
	for _, h := range found {
		c, err := s.store.Claim(ctx, consumer, h.MessageID)
		if err != nil && !errors.Is(err, yekbar.ErrNoClaim) {
			return nil, err
		}
		held, err := s.Tally(ctx, yekbar.HeldFilter{Consumer: consumer, MessageID: h.MessageID, Limit: 1}, 1)
		if err != nil {
			return nil, err
		}
		if c.State != yekbar.StateApplied && held.Count == 0 {
			hs = append(hs, h)
			if len(hs) == limit {
				break
			}
		}
	}
	return hs, nil
}

// HeadOf returns a message without its content.
func HeadOf(h *yekbar.HeldMessage) *storage.Head {
	head := &storage.Head{HeldMessage: *h, PayloadBytes: len(h.Message.Payload)}
	head.Message = yekbar.Message{Topic: h.Message.Topic, OrderingKey: h.Message.OrderingKey}
	head.Raw = nil
	head.Fingerprint = nil
	head.Version = ""
	return head
}
