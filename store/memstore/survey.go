package memstore

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/heldcopy"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// ListConsumers implements storage.Backend.
func (s *backend) ListConsumers(ctx context.Context) ([]yekbar.ConsumerStatus, error) {
	all, err := s.Consumers(ctx)
	for i := range all {
		c := &all[i]
		c.Parked = 0
		c.Dead = 0
		c.Reasons = map[string]int64{}
		c.OldestParked = time.Time{}
	}
	return all, err
}

// Tally implements storage.Backend.
func (s *backend) Tally(ctx context.Context, f yekbar.HeldFilter, sample int) (storage.Tally, error) {
	limit := f.Limit
	f.Limit = 0
	var all []*storage.Head
	for h, err := range s.Heads(ctx, storage.HeadFilter{HeldFilter: f, NoErrors: true}) {
		if err != nil {
			return storage.Tally{}, err
		}
		all = append(all, h)
	}
	slices.Reverse(all)
	if f.State == yekbar.StateParked {
		slices.SortStableFunc(all, func(a, b *storage.Head) int { return a.Due.Compare(b.Due) })
	}
	t := storage.Tally{Count: int64(min(len(all), limit)), Reasons: map[string]int64{}}
	for i, h := range all[:min(len(all), limit, sample)] {
		if i == 0 || h.At.Before(t.Oldest) {
			t.Oldest = h.At
		}
		t.Reasons[h.Reason]++
	}
	return t, nil
}

// Heads implements storage.Backend.
func (s *backend) Heads(ctx context.Context, f storage.HeadFilter) iter.Seq2[*storage.Head, error] {
	return listHeld(ctx, s, f, func(h yekbar.HeldMessage) *storage.Head {
		head := &storage.Head{HeldMessage: h, PayloadBytes: len(h.Message.Payload)}
		head.Message = yekbar.Message{Topic: h.Message.Topic, OrderingKey: h.Message.OrderingKey}
		head.Raw = nil
		head.Fingerprint = nil
		head.Version = ""
		if f.Brief || f.NoErrors || f.OnlyCause {
			head.Errors = h.Errors[max(len(h.Errors)-1, 0):]
			head.Message.Topic = ""
			head.PayloadBytes = 0
		}
		if f.NoErrors {
			head.Errors = nil
		}
		if f.OnlyCause {
			head.Attempts = 0
			head.Ordered = false
			head.Message.OrderingKey = ""
			head.At = time.Time{}
		}
		head.Errors = slices.Clone(head.Errors)
		return head
	})
}

// Discarded implements storage.Backend.
func (s *backend) Discarded(_ context.Context, consumer string, limit int) (hs []*storage.Head, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	seen := map[string]bool{} // the newest entry of a message decides
	for _, e := range slices.Backward(s.audit) {
		if seen[e.MessageID] || (e.Consumer != consumer && s.consumers[e.Consumer].renamedTo != consumer) ||
			(e.Action != audit.Restore && !audit.Of(e.Action).Discards(e.Detail)) {
			continue
		}
		seen[e.MessageID] = true
		if e.Action == audit.Restore || len(e.Detail) == 0 || s.refusesRestore(claimKey{consumer, e.MessageID}) || len(hs) >= limit {
			continue
		}
		h, err := heldcopy.DecodeHead(e.Detail)
		if err != nil {
			return nil, fmt.Errorf("memstore: list the discarded messages of consumer %q: message %q: %w", consumer, e.MessageID, err)
		}
		h.Consumer = consumer
		h.MessageID = e.MessageID
		h.At = e.At
		hs = append(hs, h)
	}
	return hs, nil
}
