package memstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/replays"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A batch is the first entry of a bulk replay in the audit log, and its End.
type batch struct {
	first yekbar.AuditEntry
	end   int64
}

// mark is the Version of a stored message that a batch has replayed and no worker has
// taken. Callers never see it, because copyHeld computes the Version.
func mark(batch string) yekbar.Version { return yekbar.Version(replays.Mark(batch)) }

// findBatch returns a batch, and the present name of its consumer. Like all unexported
// methods in this file, it needs the lock.
func (s *backend) findBatch(id string) (b batch, consumer string, found bool) {
	i := slices.IndexFunc(s.batches, func(b batch) bool { return b.first.Batch == id })
	if i < 0 {
		return batch{}, "", false
	}
	return s.batches[i], s.presentName(s.batches[i].first.Consumer), true
}

func (s *backend) presentName(consumer string) string {
	return cmp.Or(s.consumers[consumer].renamedTo, consumer)
}

// entriesOf returns the entries of a batch by message ID, and its last entry.
func (s *backend) entriesOf(b batch) (all map[string]*yekbar.AuditEntry, last *yekbar.AuditEntry) {
	all = map[string]*yekbar.AuditEntry{}
	for i := s.auditIndex(b.first.ID); i < int64(len(s.audit)); i++ {
		if e := &s.audit[i]; e.Batch == b.first.Batch {
			all[e.MessageID], last = e, e
		}
	}
	return all, last
}

// ReplayMany implements storage.Backend.
func (s *backend) ReplayMany(ctx context.Context, r storage.BulkReplay, by yekbar.Actor) (replayed []string, err error) {
	failed := func(err error) error {
		return fmt.Errorf("memstore: replay batch %q of consumer %q: %w", r.Batch, r.Consumer, err)
	}
	if err := cmp.Or(replays.Validate(r, by), ctx.Err()); err != nil {
		return nil, failed(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var entries map[string]*yekbar.AuditEntry
	due := s.now()
	b, consumer, begun := s.findBatch(r.Batch)
	if begun {
		var last *yekbar.AuditEntry
		entries, last = s.entriesOf(b)
		if consumer != r.Consumer {
			return nil, failed(replays.OtherConsumer(consumer))
		} else if last.Action == audit.Stop {
			return nil, nil
		}
		if h := s.held[claimKey{consumer, last.MessageID}]; h.Version == mark(r.Batch) {
			due = latest(due, h.Due.Add(r.Every))
		}
		r.End = b.end
	}
	var taken []yekbar.HeldMessage
	for id := range r.Messages {
		if h := s.held[claimKey{r.Consumer, id}]; entries[id] == nil && replays.Takes(r, &h) {
			taken = append(taken, h)
		}
	}
	for i, id := range oldestFirst(taken) {
		k, e := claimKey{r.Consumer, id}, yekbar.AuditEntry{Action: audit.Replay, Consumer: r.Consumer, MessageID: id, By: by, Batch: r.Batch}
		s.tryAgain(k, &e, due.Add(time.Duration(i)*r.Every))
		s.log(e)
		if i == 0 && !begun {
			s.batches = append(s.batches, batch{s.audit[len(s.audit)-1], r.End})
		}
		replayed = append(replayed, id)
	}
	return replayed, nil
}

func oldestFirst(hs []yekbar.HeldMessage) (ids []string) {
	slices.SortFunc(hs, func(a, b yekbar.HeldMessage) int { return cmp.Compare(a.Position, b.Position) })
	for _, h := range hs {
		ids = append(ids, h.MessageID)
	}
	return ids
}

// StopReplay implements storage.Backend.
func (s *backend) StopReplay(ctx context.Context, batch string, messageIDs []string, by yekbar.Actor) (stopped []string, err error) {
	if err := errorsOf(ctx, by); err != nil {
		return nil, fmt.Errorf("memstore: stop batch %q: %w", batch, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	b, consumer, found := s.findBatch(batch)
	if !found {
		return nil, nil
	}
	entries, _ := s.entriesOf(b)
	for _, id := range messageIDs {
		k := claimKey{consumer, id}
		h, e := s.held[k], entries[id]
		if h.Version != mark(batch) || s.flying[k] != nil {
			continue
		}
		h.State = yekbar.StateDead
		h.Reason = e.HeldAs
		h.Attempts = e.Attempts
		h.Errors = e.Errors
		h.Due = time.Time{}
		h.Version = ""
		s.held[k] = h
		s.setState(k, yekbar.StateDead)
		s.log(yekbar.AuditEntry{Action: audit.Stop, Consumer: consumer, MessageID: id, By: by, Batch: batch})
		stopped = append(stopped, id)
	}
	return stopped, nil
}

// Replays implements storage.Backend.
func (s *backend) Replays(ctx context.Context, f storage.ReplayFilter) (all []storage.ReplayProgress, err error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("memstore: read the progress of replays: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range slices.Backward(s.batches) {
		if is(f.Batch, b.first.Batch) && is(f.Consumer, s.presentName(b.first.Consumer)) && (f.Limit <= 0 || len(all) < f.Limit) {
			all = append(all, s.progress(b))
		}
	}
	return all, nil
}

func (s *backend) progress(b batch) storage.ReplayProgress {
	p := storage.ReplayProgress{First: b.first, Consumer: s.presentName(b.first.Consumer), End: b.end}
	p.First.Errors = slices.Clone(p.First.Errors)
	endings := map[string]string{} // by message ID
	for i := s.auditIndex(b.first.ID); i < int64(len(s.audit)); i++ {
		e := &s.audit[i]
		switch ending, ours := endings[e.MessageID]; {
		case e.Batch == b.first.Batch && e.Action == audit.Replay:
			endings[e.MessageID] = ""
		case ours && ending == "" && audit.Of(e.Action).EndsReplay && s.presentName(e.Consumer) == p.Consumer:
			endings[e.MessageID] = e.Action
		}
	}
	untried := mark(b.first.Batch)
	for id, ending := range endings {
		h := s.held[claimKey{p.Consumer, id}]
		replays.Count(&p, 1, ending, h.State, h.Reason)
		if h.Version == untried {
			p.EndsAt = latest(p.EndsAt, h.Due)
		}
	}
	return p
}
