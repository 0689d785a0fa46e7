package memstore

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/catalog/reasons"
	"github.com/yekbar-go/yekbar/internal/records/heldcopy"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
)

// Eraser implements storage.Backend.
func (s *backend) Eraser() erasure.Eraser { return eraser{s} }

type eraser struct{ *backend }

func (s eraser) Search(_ context.Context, q erasure.Query, take func(erasure.Trace)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	add := func(t erasure.Trace) {
		if q.Match(t) {
			take(t)
		}
	}
	for _, position := range slices.Sorted(maps.Keys(s.outbox.rows)) {
		r := s.outbox.rows[position]
		t := erasure.Trace{Place: erasure.InOutbox, Position: position, Source: r.Message.Source, ID: r.Message.ID, Key: r.Message.OrderingKey, Topic: r.Message.Topic}
		t.SetContent(r.Message.Payload, sqlvalue.EncodeHeader(r.Message.Header))
		if r.State != outboxtable.Sent {
			t.Pending = string(r.State)
		}
		add(t)
	}
	for _, h := range s.heldInOrder() {
		t := erasure.Trace{
			Place: erasure.InConsumer, Consumer: h.Consumer, MessageID: h.MessageID, Pending: string(h.State),
			Source: h.Message.Source, ID: h.Message.ID, Key: h.Message.OrderingKey,
			Topic: h.Message.Topic, Fingerprint: slices.Clone(h.Fingerprint),
		}
		t.SetHeldAs(h.Reason, h.Errors)
		add(t)
	}
	for k := range s.attempts {
		t := erasure.Trace{Place: erasure.InConsumer, Consumer: k.consumer, MessageID: k.messageID}
		if s.claims[k].state == "" {
			t.Pending = "failing"
		}
		add(t)
	}
	for _, e := range s.audit {
		e.Consumer = s.keyOf(e).consumer
		if hasContent(e) {
			add(heldcopy.Trace(&e))
		}
	}
	return nil
}

func (s eraser) Keyless(context.Context) (map[string]int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := map[string]int{schema.Results: 0, schema.Attempts: 0, schema.AuditLog: 0}
	count := func(table string, has bool) {
		if has && counts[table] < erasure.MostKeyless {
			counts[table]++
		}
	}
	for _, c := range s.claims {
		count(schema.Results, c.result != nil && string(c.result) != messageids.Erased)
	}
	for k, a := range s.attempts {
		count(schema.Attempts, len(a.errors) > 0 && k.messageID != storage.SelfPauseID)
	}
	for _, e := range s.audit {
		count(schema.AuditLog, hasContent(e) && audit.Of(e.Action).Content == audit.Parts)
	}
	return counts, nil
}

func (s eraser) Erase(ctx context.Context, t erasure.Trace, force bool, by yekbar.Actor) (discarded bool, err error) {
	e := yekbar.AuditEntry{Action: audit.Erase, Consumer: t.Consumer, MessageID: cmp.Or(t.MessageID, t.ID), By: by}
	err = s.act(ctx, e, storage.AnyVersion, func(k claimKey, _ *yekbar.AuditEntry) error {
		switch row := s.outbox.rows[t.Position]; {
		case t.Place == erasure.InConsumer:
			_, held := s.held[k]
			_, tried := s.attempts[k]
			discarded = held || (tried && s.claims[k].state == "")
			if discarded && !force {
				return erasure.ErrPending
			}
			s.eraseMessage(k, discarded, by)
		case t.Place == erasure.InOutboxLog:
			if i := s.auditIndex(t.Position); i >= 0 {
				s.audit[i].Detail = nil
			}
		case t.Place == erasure.InOutbox && row != nil:
			discarded = row.State != outboxtable.Sent
			if discarded && !force {
				return erasure.ErrPending
			} else if discarded {
				s.outbox.release(row)
				s.log(yekbar.AuditEntry{Action: audit.OutboxDiscard, MessageID: t.ID, By: by})
			}
			s.outbox.remove(t.Position)
		}
		s.eraseKeyLinksOf(t)
		return nil
	})
	return discarded && err == nil, err
}

func (s eraser) ExpireCopies(_ context.Context, step erasure.Step) (ids []int64, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, e := range s.audit {
		if len(ids) < step.Limit && e.ID > step.After && s.keyOf(e).consumer == step.Consumer && hasContent(e) && s.now().Sub(e.At) > step.Age {
			ids = append(ids, e.ID)
			if !step.DryRun {
				s.audit[i].Detail = nil
				s.audit[i].Errors = nil
			}
		}
	}
	return ids, nil
}

func (s eraser) ExpireDead(_ context.Context, step erasure.Step) (positions []int64, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	held := s.heldInOrder()
	lastWaiting := map[string]int64{} // the position of each ordering key's last parked message
	for _, h := range held {
		if h.Consumer == step.Consumer && h.Ordered && h.State == yekbar.StateParked {
			lastWaiting[h.Message.OrderingKey] = h.Position
		}
	}

	for _, h := range held {
		k := claimKey{h.Consumer, h.MessageID}
		broughtBack := func(e yekbar.AuditEntry) bool {
			return s.keyOf(e) == k && audit.Of(e.Action).BringsBack && s.now().Sub(e.At) <= step.Age
		}
		switch calls := s.effects[k]; {
		case len(positions) == step.Limit, h.Position <= step.After, h.Consumer != step.Consumer, h.State != yekbar.StateDead:
		case s.now().Sub(h.At) <= step.Age, slices.ContainsFunc(s.audit, broughtBack):
		case h.Ordered && lastWaiting[h.Message.OrderingKey] > h.Position:
		case !reasons.Of(h.Reason).MayExpire, calls.Unclear() > 0, calls.Answer != nil:
		default:
			positions = append(positions, h.Position)
			if !step.DryRun {
				s.eraseMessage(k, true, step.By)
				s.log(yekbar.AuditEntry{Action: audit.Expire, Consumer: k.consumer, MessageID: k.messageID, By: step.By})
			}
		}
	}
	return positions, nil
}

// The following methods need the lock.

func (s eraser) eraseMessage(k claimKey, pending bool, by yekbar.Actor) {
	c, claimed := s.claims[k]
	if !claimed {
		c = claim{state: yekbar.StateDead, at: s.now()}
	}
	if pending {
		c.state = yekbar.StateDead
		s.log(yekbar.AuditEntry{Action: audit.Discard, Consumer: k.consumer, MessageID: k.messageID, By: by})
	}
	if c.result != nil {
		c.result = []byte(messageids.Erased)
	}
	s.claims[k] = c
	delete(s.held, k)
	delete(s.attempts, k)
	delete(s.effects, k)
	for i, e := range s.audit {
		if s.keyOf(e) == k && hasContent(e) {
			s.audit[i].Detail = nil
			s.audit[i].Errors = nil
		}
	}
}

func (s eraser) heldInOrder() []yekbar.HeldMessage {
	return slices.SortedFunc(maps.Values(s.held), func(a, b yekbar.HeldMessage) int { return cmp.Compare(a.Position, b.Position) })
}

// keyOf returns the message of an entry, under its consumer's present name.
func (s eraser) keyOf(e yekbar.AuditEntry) claimKey {
	return claimKey{cmp.Or(s.consumers[e.Consumer].renamedTo, e.Consumer), e.MessageID}
}

func hasContent(e yekbar.AuditEntry) bool {
	return (e.Detail != nil || len(e.Errors) > 0) && audit.Of(e.Action).Content != audit.None
}
