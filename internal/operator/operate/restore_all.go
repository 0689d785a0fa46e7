package operate

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/heldcopy"
)

// A discardSearch finds the discarded messages that Choice.All takes back, in the audit log.
type discardSearch struct {
	*Operator
	consumer string   // "": the outbox
	names    []string // the consumer's present and former names
	from     time.Time
	// chooses reports whether an entry has a copy that is wanted.
	chooses func(*yekbar.AuditEntry) (bool, error)
	// decides selects the entries of which a chosen one must be its message's newest.
	decides func(*yekbar.AuditEntry) bool
	// onlyRestorable leaves out the messages that are held or applied by now.
	onlyRestorable bool
}

// newDiscarded returns a discarded message. entry is the ID of its entry in the audit log, or 0.
func newDiscarded(id string, entry int64) Chosen {
	return Chosen{ID: id, Reason: "discarded", place: place{position: entry}}
}

// chooseDiscarded selects the discarded messages that c.All chooses. copies tells the discards of
// a consumer from those of the outbox.
func (o *Operator) chooseDiscarded(ctx context.Context, c Choice, copies audit.Content, since string) (none selection, _ error) {
	now, err := o.Now(ctx)
	if err != nil {
		return none, err
	}

	search := discardSearch{Operator: o, consumer: c.Consumer}
	if search.from, err = parseSince(since, now); err != nil {
		return none, err
	}
	if search.names, err = o.auditNames(ctx, c.Consumer); err != nil {
		return none, err
	}

	// Without a filter, a message is left out if anybody has changed it since it was discarded.
	if c.HeldAs == "" && c.Error == "" && c.Cause == "" && c.Positions == nil {
		search.chooses = func(e *yekbar.AuditEntry) (bool, error) { return audit.Of(e.Action).Content == copies, nil }
		search.decides = func(e *yekbar.AuditEntry) bool { return e.Action != audit.Show }
		return o.selectAll(ctx, search.list, c.Limit)
	}

	// A filter chooses among the messages that the store's Discarded lists, as the console shows them.
	matches := c.filter()
	search.onlyRestorable = true
	search.decides = func(e *yekbar.AuditEntry) bool {
		return e.Action == audit.Restore || audit.Of(e.Action).Discards(e.Detail)
	}
	search.chooses = func(e *yekbar.AuditEntry) (bool, error) {
		if !audit.Of(e.Action).Discards(e.Detail) {
			return false, nil
		}
		h, err := heldcopy.DecodeHead(e.Detail)
		if err != nil {
			return false, fmt.Errorf("discarded message %q of consumer %q: %w", e.MessageID, c.Consumer, err)
		}
		h.Consumer = c.Consumer
		h.MessageID = e.MessageID
		return matches(&h.HeldMessage), nil
	}
	return o.selectAll(ctx, search.list, c.Limit)
}

// list is a lister. It begins with the message that was discarded last.
func (s discardSearch) list(ctx context.Context, after int64) iter.Seq2[Chosen, error] {
	copies := chosenOf(s.entries(ctx, after), func(e *yekbar.AuditEntry) (Chosen, bool, error) {
		if e.MessageID == "" || e.Detail == nil {
			return Chosen{}, false, nil
		}
		isChosen, err := s.chooses(e)
		return newDiscarded(e.MessageID, e.ID), isChosen, err
	})
	return sift(copies, func(part []Chosen) ([]Chosen, error) { return s.stillDiscarded(ctx, part) })
}

// entries lists the consumer's entries back to s.from.
func (s discardSearch) entries(ctx context.Context, after int64) iter.Seq2[*yekbar.AuditEntry, error] {
	// A filter has only one name. So after a rename, the entries of all consumers are read.
	f := yekbar.AuditFilter{After: after}
	if len(s.names) == 1 {
		f.Consumer = s.consumer
	}

	return func(yield func(*yekbar.AuditEntry, error) bool) {
		for e, err := range s.store.Audit(ctx, f) {
			if err != nil {
				yield(nil, err)
				return
			}
			if e.At.Before(s.from) {
				return
			}
			if slices.Contains(s.names, e.Consumer) && !yield(e, nil) {
				return
			}
		}
	}
}

// stillDiscarded returns those of the messages whose copies are not outdated.
func (s discardSearch) stillDiscarded(ctx context.Context, messages []Chosen) ([]Chosen, error) {
	newest, err := s.newestEntries(ctx, s.names, idsOf(messages), s.decides)
	if err != nil {
		return nil, err
	}

	refusals := map[string]string{}
	if s.onlyRestorable {
		if err := s.refuseByClaims(ctx, s.consumer, idsOf(messages), refusals); err != nil {
			return nil, err
		}
	}

	return slices.DeleteFunc(messages, func(m Chosen) bool {
		isNewest := newest[m.ID] != nil && newest[m.ID].ID == m.place.position
		return !isNewest || refusals[m.ID] != ""
	}), nil
}
