package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// keysInStatement is how many ordering keys one statement looks up.
const keysInStatement = 500

// HeldKeys implements storage.Backend.
func (s *backend) HeldKeys(ctx context.Context, consumer string, filter storage.KeyFilter) (keys []string, err error) {
	add := func(rows *sql.Rows) error {
		var key string
		err := rows.Scan(query.Encoded(&key))
		keys = append(keys, key)
		return err
	}
	if len(filter.Among) == 0 {
		text, args := s.firstKeys(consumer, cmp.Or(filter.Limit, math.MaxInt32))
		err = s.read(ctx, add, text, args...)
	}
	for among := range slices.Chunk(filter.Among, keysInStatement) {
		hashes := make([]string, len(among))
		for i, key := range among {
			hashes[i] = string(sqlvalue.HashKey(key))
		}
		heads, args := s.headsOf(consumer, hashes)
		if err = s.read(ctx, add, query.Clauses("SELECT h.ordering_key", heads), args...); err != nil {
			break
		}
	}
	if err != nil {
		return nil, fmt.Errorf("sqlstore: read the ordering keys of the held messages of consumer %q: %w", consumer, err)
	}
	return keys, nil
}

// UnorderedKeys implements storage.Backend.
func (s *backend) UnorderedKeys(ctx context.Context, consumer string, keys []string) (map[string]storage.Positions, error) {
	found := map[string]storage.Positions{}
	add := func(rows *sql.Rows) error {
		var key string
		var p storage.Positions
		err := rows.Scan(query.Encoded(&key), &p.First, &p.Last)
		if slices.Contains(keys, key) {
			found[key] = p
		}
		return err
	}

	for some := range slices.Chunk(keys, keysInStatement) {
		args := []any{consumer}
		for _, key := range some {
			args = append(args, sqlvalue.EncodeText(key))
		}

		// MariaDB and MySQL ignore spaces at the end of a text. The length keeps such keys apart.
		err := s.read(ctx, add, query.Clauses(
			"SELECT h.ordering_key, MIN(h.position), MAX(h.position)",
			s.parkedOf("?"),
			"  AND NOT h.ordered AND h.ordering_key IN ("+sqltext.Marks(len(some))+")",
			"GROUP BY h.ordering_key, LENGTH(h.ordering_key)",
		), args...)
		if err != nil {
			return nil, fmt.Errorf("sqlstore: read the ordering keys of the parked messages of consumer %q: %w", consumer, err)
		}
	}
	return found, nil
}

// firstKeys selects up to limit held keys. It goes from key to key in the index, and
// doesn't read the messages that wait. MariaDB can do that only for GROUP BY.
func (s *backend) firstKeys(consumer string, limit int) (text string, args []any) {
	if s.dialect == MariaDB {
		return query.Clauses(
			"SELECT h.ordering_key",
			"FROM (",
			"  SELECT MIN(e.position) AS position "+s.orderedOf("?"),
			"  GROUP BY e.key_hash",
			"  LIMIT "+strconv.Itoa(limit),
			") k",
			"STRAIGHT_JOIN "+s.sql.held+" h "+s.sql.ByPlace()+" ON h.position = k.position",
		), []any{consumer}
	}
	next := func(condition string) string {
		return "(SELECT e.key_hash " + s.orderedOf("?") + condition + " ORDER BY e.key_hash LIMIT 1)"
	}
	return query.Clauses(
		"WITH RECURSIVE k (n, key_hash) AS (",
		"  SELECT 1, "+next(""),
		"  UNION ALL",
		"  SELECT n + 1, "+next(" AND e.key_hash > k.key_hash"),
		"  FROM k",
		"  WHERE k.key_hash IS NOT NULL AND n < ?",
		")",
		"SELECT "+s.firstOfKey("e.ordering_key", "?", "k.key_hash"),
		"FROM k",
		"WHERE k.key_hash IS NOT NULL",
	), []any{consumer, consumer, limit, consumer}
}

// orderedOf is the part of a query that selects a consumer's ordered messages as e.
func (s *backend) orderedOf(consumer string) string {
	return "FROM " + s.sql.held + " e " + s.heldIndex("order") + " WHERE e.consumer_name = " + consumer + " AND e." + s.sql.IsOrdered()
}

// heldIndex follows the table of held messages, and names the index that a query must use.
// With old statistics, SQLite would prefer another one too.
func (s *backend) heldIndex(name string) string {
	if s.dialect == SQLite {
		return `INDEXED BY "` + s.names.Bare(schema.SQLite, schema.HeldMessages) + "_" + name + `"`
	}
	return s.sql.ForceIndex("`" + name + "`")
}

// firstOfKey is a subquery for columns of the first held message of a key. It reads one
// entry of the index. With any other ORDER BY, one of the databases sorts all messages of
// the key. So does MySQL if consumer is a column.
func (s *backend) firstOfKey(columns, consumer, hash string) string {
	ofKey := "e.key_hash = " + hash + " ORDER BY e.key_hash, e.position"
	switch s.dialect {
	case PostgreSQL: // with = it might read the index of the positions until it meets the key
		ofKey = "e.key_hash BETWEEN " + hash + " AND " + hash + " ORDER BY e.key_hash, e.position"
	case SQLite:
		ofKey = "e.key_hash = " + hash + " ORDER BY e.position"
	case MariaDB:
	}
	return "(SELECT " + columns + " " + s.orderedOf(consumer) + " AND " + ofKey + " LIMIT 1)"
}

// headsOf is the part of a query that selects the first held message of each key as h.
// Only PostgreSQL takes an empty list.
func (s *backend) headsOf(consumer string, hashes []string) (from string, args []any) {
	if s.dialect == PostgreSQL {
		values := make([]any, len(hashes))
		for i, hash := range hashes {
			values[i] = []byte(hash)
		}
		return query.Clauses(
			"FROM pg_catalog.unnest((SELECT ?::pg_catalog.bytea[])) AS k (key_hash)",
			"CROSS JOIN LATERAL "+s.firstOfKey("e.*", "?", "k.key_hash")+" h",
		), []any{query.Array(values), consumer}
	}
	rows := make([]string, len(hashes))
	for i, hash := range hashes {
		rows[i] = "SELECT " + query.HexText(hash) + " AS key_hash"
	}
	join := "CROSS JOIN "
	if s.dialect == MariaDB {
		join = "STRAIGHT_JOIN "
	}
	return query.Clauses(
		"FROM ("+strings.Join(rows, " UNION ALL ")+") k",
		join+s.sql.held+" h "+s.sql.ByPlace()+" ON h.position = "+s.firstOfKey("e.position", "?", "k.key_hash"),
	), []any{consumer}
}
