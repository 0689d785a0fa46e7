package sqlstore

import (
	"context"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlsize"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// This file writes the rows of message_links: see Config.Links. The package reports reads them.

const (
	// linkValues is the number of query.LinkColumns.
	linkValues = 7
	// typedLinkMarks are their placeholders where PostgreSQL can't tell the types.
	typedLinkMarks = "?::pg_catalog.bytea, ?::pg_catalog.bytea, ?::pg_catalog.text, ?::pg_catalog.text, ?::pg_catalog.text, ?::pg_catalog.text, ?::pg_catalog.text"
)

// addLinked inserts messages into the outbox, and their links. A link has the position
// of its message, because the outbox has no index by ID.
func (s *txSession) addLinked(ctx context.Context, insert string, part sqlsize.Chunk[*yekbar.Message]) error {
	const what = "add messages to the outbox"
	d, n := s.store.dialect, len(part.Rows)
	into := "INSERT INTO " + s.store.sql.Table(schema.MessageLinks) + " (" + query.LinkColumns + ", outbox_position)"
	rows := func(row string) string { return strings.TrimSuffix(strings.Repeat("("+row+"), ", n), ", ") }
	argsWith := func(last func(i int64) []any) (args []any) {
		for i, m := range part.Rows {
			args = append(append(args, sqlvalue.MessageLink(ctx, m).Values()...), last(int64(i))...)
		}
		return args
	}

	// The key links have no position.
	keyRows, keyArgs := keyLinkRows(sqlvalue.MessageKeyLinks(part.Rows...), sqltext.Marks(linkValues)+", NULL")

	if d == PostgreSQL { // one statement, and so one round trip
		with := "WITH added AS (" + insert + " RETURNING position)"
		if keyRows != "" {
			with += ",\nkey_links AS (" + into + " VALUES " + keyRows + ")"
		}
		err := s.exec(ctx, query.Clauses(
			with,
			into,
			"SELECT "+query.LinkColumns+", m.position",
			"FROM (VALUES "+rows(typedLinkMarks+", ?::pg_catalog.int8")+") AS l ("+query.LinkColumns+", n)",
			"JOIN (SELECT position, pg_catalog.row_number() OVER (ORDER BY position) AS n FROM added) m USING (n)",
			"ORDER BY n",
		), slices.Concat(part.Args, keyArgs, argsWith(func(i int64) []any { return []any{i + 1} }))...)
		if err != nil {
			return s.failed(what, schema.OutboxMessages, err)
		}
		return nil
	}
	result, err := s.store.execIn(ctx, s.tx, insert, part.Args...)
	var position int64
	if err == nil {
		position, err = result.LastInsertId()
	}
	if err != nil {
		return s.failed(what, schema.OutboxMessages, err)
	}
	// The rows of one INSERT with VALUES get their positions without gaps. MariaDB and
	// MySQL return the first one, and SQLite the last one.
	offset := "? + ? * @@auto_increment_increment"
	if d == SQLite {
		offset, position = "? + ?", position-int64(n-1)
	}
	values := rows(sqltext.Marks(linkValues) + ", " + offset)
	if keyRows != "" {
		values += ", " + keyRows
	}
	args := append(argsWith(func(i int64) []any { return []any{position, i} }), keyArgs...)
	err = s.exec(ctx, query.Clauses(into, "VALUES "+values), args...)
	if err != nil {
		return s.failed(what+", with their links (Config.Links)", schema.MessageLinks, err)
	}
	return nil
}

// insertPlanned stores a planned effect, and its link if links are on. PostgreSQL has
// planStatement for that.
func (s *txSession) insertPlanned(ctx context.Context, h *yekbar.HeldMessage) (failedTable string, err error) {
	insert, args := s.store.insertHeld(h, nil)
	if err := s.exec(ctx, insert, args...); err != nil || !s.store.cfg.Links {
		return schema.HeldMessages, err
	}

	link := query.Clauses("INSERT INTO "+s.store.sql.Table(schema.MessageLinks)+" ("+query.LinkColumns+")", "VALUES ("+sqltext.Marks(linkValues)+")")
	return schema.MessageLinks, s.exec(ctx, link, sqlvalue.EffectLink(ctx, h).Values()...)
}
