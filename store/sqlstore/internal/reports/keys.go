package reports

import (
	"context"
	"database/sql"

	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// This file finds the messages of an ordering key or a subject.

// KeyLinks implements trail.Reader.
func (r Trail) KeyLinks(ctx context.Context, key sqlvalue.Key, limit int) ([]trail.KeyLink, error) {
	// The indexes of InnoDB and SQLite end with the position, so they have this order. PostgreSQL's
	// doesn't. With the column alone, it might read the whole table backwards to save the sorting.
	order := "position"
	if r.sql.Kind == schema.PostgreSQL {
		order = "position + 0"
	}

	return query.All(r.reader(ctx, "the links of a key"), func(rows *sql.Rows) (trail.KeyLink, error) {
		var l trail.KeyLink
		var kind string
		var at query.Instant
		err := rows.Scan(&kind, query.Encoded(&l.Name), query.Encoded(&l.MessageID), &at)
		l.InOutbox = kind == sqlvalue.KindMessageKey
		l.At = at.Time
		return l, err
	}, query.Clauses(
		"SELECT kind, name, message_id, "+r.sql.Micros("added_at"),
		"FROM "+r.sql.Table(schema.MessageLinks),
		r.sql.ForceIndex("`id`"),
		"WHERE id_hash = ?",
		"ORDER BY "+order+" DESC",
		"LIMIT ?",
	), key.Hash(), limit)
}

// HeldWithKey implements trail.Reader.
func (r Trail) HeldWithKey(ctx context.Context, key string, orSubject bool, limit int) ([]trail.ClaimKey, error) {
	text := sqlvalue.EncodeText(key)
	hasKey := "ordering_key = ?"
	args := []any{text}
	if orSubject {
		hasKey += " OR event_subject = ?"
		args = append(args, text)
	}

	return query.All(r.reader(ctx, "the held messages of a key"), func(rows *sql.Rows) (k trail.ClaimKey, err error) {
		err = rows.Scan(&k.Consumer, &k.Key)
		return k, err
	}, query.Clauses(
		"SELECT consumer_name, message_id",
		"FROM "+r.sql.Table(schema.HeldMessages),
		"WHERE "+hasKey,
		"ORDER BY position + 0 DESC", // reading the table in the order of an index would be slower
		"LIMIT ?",
	), append(args, limit)...)
}
