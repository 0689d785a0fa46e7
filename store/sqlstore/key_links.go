package sqlstore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// This file writes and erases the links that lead from a key to its messages: see sqlvalue.KeyLink.

// linkKeys inserts the key links of the new claims. That is done before the handler runs, so that
// the handler's rows stay locked no longer than without links.
func (c *claimer) linkKeys() error {
	if !c.cfg.Links {
		return nil
	}

	var links []sqlvalue.KeyLink
	for i, claim := range c.claims {
		if c.claimed[i].Fresh {
			links = append(links, sqlvalue.ClaimKeyLinks(claim)...)
		}
	}

	for part := range slices.Chunk(links, addedAtOnce) {
		rows, args := keyLinkRows(part, sqltext.Marks(linkValues))
		insert := query.Clauses("INSERT INTO "+c.sql.Table(schema.MessageLinks)+" ("+query.LinkColumns+")", "VALUES "+rows)
		if _, err := c.execIn(c.ctx, c.tx, c.sql.Rebind(insert), args...); err != nil {
			return fmt.Errorf("record the keys of messages (Config.Links): %w", err)
		}
	}
	return nil
}

// keyLinkRows returns the rows that follow VALUES, and their arguments. marks is the text of one row.
func keyLinkRows(links []sqlvalue.KeyLink, marks string) (text string, args []any) {
	var rows []string
	for _, l := range links {
		rows = append(rows, "("+marks+")")
		args = append(args, l.Values()...)
	}
	return strings.Join(rows, ", "), args
}

// eraseKeyLinksOf deletes the key links of a message. Those of the outbox go with a consumer's too,
// because a message that was sent has no other trace there.
func (t *transaction) eraseKeyLinksOf(x erasure.Trace) error {
	id := x.MessageID
	switch x.Place {
	case erasure.InQueue:
		return nil
	case erasure.InOutbox, erasure.InOutboxLog:
		id = erasure.Name{Source: x.Source, ID: x.ID}.Key()
	}

	names, err := t.linkNames(x.Consumer)
	if err != nil {
		return err
	}
	return t.Exec(query.Clauses(
		"DELETE FROM "+t.store.sql.Table(schema.MessageLinks),
		"WHERE cause_hash = ? AND (kind = '"+sqlvalue.KindMessageKey+"' OR name IN ("+sqltext.Marks(len(names))+"))",
	), append([]any{sqlvalue.HashKeyed(id)}, names...)...)
}

// linkNames returns the present and the former names of a consumer, as links have them.
func (t *transaction) linkNames(consumer string) ([]any, error) {
	names, err := t.store.sql.NamesOf(t.Query, consumer)
	for i, name := range names {
		names[i] = sqlvalue.EncodeText(name.(string))
	}
	return names, err
}

func (r eraser) EraseKeyLinks(ctx context.Context, key, consumer string, limit int) (deleted int, err error) {
	err = r.s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		deleted, err = t.eraseKeyLinks(key, consumer, limit)
		return deleted > 0, err
	})
	if err != nil {
		return 0, fmt.Errorf("sqlstore: erase the links of a key: %w", err)
	}
	return deleted, nil
}

func (t *transaction) eraseKeyLinks(key, consumer string, limit int) (deleted int, _ error) {
	ofKey := "id_hash IN (?, ?)"
	args := []any{sqlvalue.Key{Text: key}.Hash(), sqlvalue.Key{Text: key, Subject: true}.Hash()}
	if consumer != "" {
		names, err := t.linkNames(consumer)
		if err != nil {
			return 0, err
		}
		ofKey += " AND kind = '" + sqlvalue.KindClaimKey + "' AND name IN (" + sqltext.Marks(len(names)) + ")"
		args = append(args, names...)
	}

	table := t.store.sql.Table(schema.MessageLinks)
	positions, err := query.Column[int64](t.Query, query.Clauses("SELECT position", "FROM "+table, "WHERE "+ofKey, "LIMIT ?"), append(args, limit)...)
	if err != nil || len(positions) == 0 {
		return 0, err
	}
	return len(positions), t.Exec(query.Clauses("DELETE FROM "+table, "WHERE position IN ("+query.Numbers(positions)+")"))
}
