package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/heldcopy"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A discardEntry is an entry of the audit log that discards or restores a message.
type discardEntry struct {
	id        int64
	messageID string
	at        instant
	head      []byte // of the copy; empty if this entry doesn't let the message be restored
}

// Discarded implements yekbar.Surveyor. It walks through the consumer's discards and
// restores until it has enough.
func (s *Store) Discarded(ctx context.Context, consumer string, limit int) (hs []*yekbar.Head, err error) {
	defer func() {
		if err != nil {
			hs, err = nil, fmt.Errorf("sqlstore: list the discarded messages of consumer %q: %w", consumer, err)
		}
	}()
	names, err := s.namesOf(s.reader(ctx), consumer)
	if err != nil {
		return nil, err
	}
	seen := map[string]bool{} // the newest entry of a message decides
	for before, more := int64(0), true; more && len(hs) < limit; {
		var page []discardEntry
		n := max(limit-len(hs), auditPage)
		for _, name := range names {
			// Asked for together, the actions would not come from their index in order.
			for _, action := range []string{"a.action = 'discard'", "a.action = 'restore'", "a.action = 'forget' AND a.detail IS NOT NULL"} {
				some, err := s.discardEntries(ctx, consumer, name, action, before, n)
				if err != nil {
					return nil, err
				}
				page = append(page, some...)
			}
		}
		slices.SortFunc(page, func(a, b discardEntry) int { return cmp.Compare(b.id, a.id) })
		more = len(page) >= n
		for _, e := range page[:min(len(page), n)] {
			if before = e.id; !seen[e.messageID] && len(e.head) > 0 && len(hs) < limit {
				h, err := heldcopy.DecodeHead(e.head)
				if err != nil {
					return nil, fmt.Errorf("message %q: %w", e.messageID, err)
				}
				h.Consumer, h.MessageID, h.At = consumer, e.messageID, e.at.Time
				hs = append(hs, h)
			}
			seen[e.messageID] = true
		}
	}
	return hs, nil
}

// discardEntries reads the newest n entries that were written under a name of the consumer.
// action is a condition.
func (s *Store) discardEntries(ctx context.Context, consumer string, name any, action string, before int64, n int) (es []discardEntry, err error) {
	w := where{conditions: []string{"a.consumer_name = ?", action}, args: []any{name}}
	w.before("a.id", before)
	// Only a claim that is dead can be that of a discarded message. Unlike EXISTS, a
	// subquery for a value never becomes a join that reads all claims.
	ofEntry := " x WHERE x.consumer_name = ? AND x.message_id = a.message_id)"
	restorable := clauses(
		"COALESCE((SELECT x.state FROM "+s.sql.claims+ofEntry+", 'dead') = 'dead'",
		"AND (SELECT 1 FROM "+s.sql.held+ofEntry+" IS NULL",
	)
	err = s.read(ctx, func(rows *sql.Rows) error {
		var e discardEntry
		err := rows.Scan(&e.id, &e.messageID, &e.at, &e.head)
		es = append(es, e)
		return err
	}, clauses(
		"SELECT a.id, a.message_id, "+s.dialect.micros("a.acted_at")+",",
		"  CASE WHEN a.action <> 'restore' AND "+restorable+" THEN "+s.dialect.firstLine("a.detail")+" END",
		"FROM "+s.table(schema.AuditLog)+" a",
		w.text(),
		"ORDER BY a.id DESC",
		"LIMIT "+strconv.Itoa(n),
	), append([]any{consumer, consumer}, w.args...)...)
	return es, err
}

// firstLine selects a column of bytes up to its first line feed.
func (d Dialect) firstLine(column string) string {
	switch d {
	case PostgreSQL:
		return fmt.Sprintf("pg_catalog.substr(%s, 1, POSITION(pg_catalog.decode('0a', 'hex') IN %[1]s))", column)
	case MariaDB:
		return fmt.Sprintf("SUBSTRING_INDEX(%s, X'0A', 1)", column)
	}
	return fmt.Sprintf("substr(%s, 1, instr(%[1]s, X'0A'))", column)
}
