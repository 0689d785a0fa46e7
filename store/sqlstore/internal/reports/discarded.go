package reports

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"

	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/heldcopy"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// A discardEntry is an entry of the audit log that discards or restores a message.
type discardEntry struct {
	id        int64
	messageID string
	at        query.Instant
	head      []byte // of the copy; empty if this entry doesn't let the message be restored
}

// Discarded lists the discarded messages that can be restored, newest first.
func (r Reporter) Discarded(ctx context.Context, consumer string, limit int) (hs []*storage.Head, err error) {
	defer func() {
		if err != nil {
			hs, err = nil, fmt.Errorf("sqlstore: list the discarded messages of consumer %q: %w", consumer, err)
		}
	}()
	names, err := r.sql.NamesOf(query.Reader(ctx, r.db), consumer)
	if err != nil {
		return nil, err
	}
	seen := map[string]bool{} // the newest entry of a message decides
	for before, more := int64(0), true; more && len(hs) < limit; {
		var page []discardEntry
		n := max(limit-len(hs), query.AuditPage)
		for _, name := range names {
			// Asked for together, the actions would not come from their index in order.
			for _, action := range discardActions() {
				some, err := r.discardEntries(ctx, consumer, name, action, before, n)
				if err != nil {
					return nil, err
				}
				page = append(page, some...)
			}
		}
		slices.SortFunc(page, func(a, b discardEntry) int { return cmp.Compare(b.id, a.id) })
		more = len(page) >= n
		for _, e := range page[:min(len(page), n)] {
			before = e.id
			if !seen[e.messageID] && len(e.head) > 0 && len(hs) < limit {
				h, err := heldcopy.DecodeHead(e.head)
				if err != nil {
					return nil, fmt.Errorf("message %q: %w", e.messageID, err)
				}
				h.Consumer = consumer
				h.MessageID = e.messageID
				h.At = e.at.Time
				hs = append(hs, h)
			}
			seen[e.messageID] = true
		}
	}
	return hs, nil
}

// discardActions returns a condition for each action that discards or restores a message.
func discardActions() (conditions []string) {
	for _, action := range append(audit.With(audit.Copy), audit.Restore) {
		conditions = append(conditions, "a.action = '"+action+"'")
	}
	for _, action := range audit.With(audit.CopyIfHeld) {
		conditions = append(conditions, "a.action = '"+action+"' AND a.detail IS NOT NULL")
	}
	return conditions
}

// discardEntries reads the newest n entries that were written under a name of the consumer.
// action is a condition.
func (r Reporter) discardEntries(ctx context.Context, consumer string, name any, action string, before int64, n int) ([]discardEntry, error) {
	w := query.Where{Conditions: []string{"a.consumer_name = ?", action}, Args: []any{name}}
	w.Before("a.id", before)
	// Only a claim that is dead can be that of a discarded message. Unlike EXISTS, a
	// subquery for a value never becomes a join that reads all claims.
	ofEntry := " x WHERE x.consumer_name = ? AND x.message_id = a.message_id)"
	restorable := query.Clauses(
		"COALESCE((SELECT x.state FROM "+r.sql.Table(schema.ProcessedMessages)+ofEntry+", 'dead') = 'dead'",
		"AND (SELECT 1 FROM "+r.sql.Table(schema.HeldMessages)+ofEntry+" IS NULL",
	)
	return query.All(query.Reader(ctx, r.db), func(rows *sql.Rows) (discardEntry, error) {
		var e discardEntry
		err := rows.Scan(&e.id, &e.messageID, &e.at, &e.head)
		return e, err
	}, query.Clauses(
		"SELECT a.id, a.message_id, "+r.sql.Micros("a.acted_at")+",",
		"  CASE WHEN a.action <> '"+audit.Restore+"' AND "+restorable+" THEN "+r.sql.FirstLine("a.detail")+" END",
		"FROM "+r.sql.Table(schema.AuditLog)+" a",
		w.Text(),
		"ORDER BY a.id DESC",
		"LIMIT "+strconv.Itoa(n),
	), append([]any{consumer, consumer}, w.Args...)...)
}
