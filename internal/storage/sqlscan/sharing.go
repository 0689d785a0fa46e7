package sqlscan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/txsetting"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A Sharing watches a transaction whose messages must be kept apart: see yekbar.Claim.Apart.
// Admit finds the state that a text shows. Before COMMIT, the store asks the database for
// the rest, with LastingPostgreSQL or LastingSQLite.
type Sharing struct {
	catalog *sharingCatalog // nil on SQLite
	refused error
}

// Sharing returns nil if nothing must be watched. fresh has the indices of the new claims.
// query returns the only value of a statement in their transaction.
//
// MariaDB and MySQL need none. Their variables, roles, temporary tables and named locks
// belong to the session, with and without batches, and they defer no constraint.
func (cs *Catalogs) Sharing(d schema.Dialect, claims []yekbar.Claim, fresh []int, query func(sql string) (string, error)) (*Sharing, error) {
	switch {
	case d == schema.MariaDB, len(fresh) < 2, !slices.ContainsFunc(claims, func(c yekbar.Claim) bool { return c.Apart }):
		return nil, nil
	case d == schema.SQLite:
		return &Sharing{}, nil
	}
	c, err := cs.forSharing(claims[0].Consumer, query)
	if err != nil {
		return nil, err
	}
	return &Sharing{catalog: c}, nil
}

// Admit returns a *yekbar.SharingError if a handler's text must not be sent. After that it
// refuses every text. A nil Sharing admits all.
func (s *Sharing) Admit(sql string) error {
	if s == nil || s.catalog == nil || s.refused != nil {
		return s.Refused()
	}
	what := cmp.Or(Lasting(sql), s.catalog.functions[sql]) // pgx takes the name of a prepared statement
	for _, st := range Statements(schema.PostgreSQL, sql) {
		if len(st.Words) == 2 && st.Words[0] == "EXECUTE" { // with arguments, the name is in Calls
			what = cmp.Or(what, s.catalog.functions[strings.ToLower(st.Words[1])])
		}
		for _, name := range st.Calls {
			what = cmp.Or(what, s.catalog.functions[name])
		}
	}
	if what != "" {
		s.refused = &yekbar.SharingError{What: what}
	}
	return s.refused
}

// Refused returns the error of Admit, which the handler may have hidden.
func (s *Sharing) Refused() error {
	if s == nil {
		return nil
	}
	return s.refused
}

// MayHideErrors reports whether a function of the database may catch a lock timeout, which
// the store then doesn't see. A nil Sharing doesn't know, and returns true.
func (s *Sharing) MayHideErrors() bool { return s == nil || s.catalog == nil || s.catalog.catches }

// Tables returns the argument of LastingPostgreSQL.
func (s *Sharing) Tables() string { return s.catalog.oids }

// Found returns the error for a row of LastingPostgreSQL or LastingSQLite.
func (s *Sharing) Found(row string) error {
	if s.catalog != nil {
		row = cmp.Or(s.catalog.tables[row], row)
	}
	return &yekbar.SharingError{What: row}
}

// Lasting names the part of a text for PostgreSQL that may leave state in the transaction.
// It returns "" if there is none. The name has none of the text's values.
func Lasting(sql string) string {
	for _, s := range Statements(schema.PostgreSQL, sql) {
		if len(s.Words) == 0 {
			continue
		}
		switch first := s.Words[0]; {
		case first == "SET" && len(s.Words) > 1:
			return "SET " + s.Words[1]
		case first == "RESET", first == "NOTIFY", first == "DECLARE", first == "DO":
			return first
		case first == "CREATE" && (slices.Contains(s.Words, "TEMP") || slices.Contains(s.Words, "TEMPORARY")):
			return "CREATE TEMPORARY"
		}
		for _, name := range s.Calls {
			if (name == "set_config" && !onlyMakesDurable(sql)) || name == "pg_notify" {
				return name
			}
		}
	}
	return ""
}

// onlyMakesDurable reports whether a text's only set_config is Yekbar's own, which the claim of the
// transaction has run already.
func onlyMakesDurable(sql string) bool {
	return strings.Contains(sql, txsetting.DurableSQL) && strings.Count(sql, "set_config") == 1
}

// LastingPostgreSQL returns one row if the transaction has used a temporary table, or has
// changed one of the tables $1.
//
// Its locks show both. But reading pg_locks delays other sessions. So the statement first
// asks the session's counters, which also count earlier transactions. $1 stands in
// subqueries, so that the server keeps one plan for all its values.
const LastingPostgreSQL = `SELECT CASE WHEN c.relpersistence = 't' THEN 'the temporary table ' || c.relname ELSE c.oid::text END AS what
FROM pg_locks l, LATERAL (SELECT * FROM pg_class WHERE oid = l.relation AND relkind IN ('r', 'p') OFFSET 0) c
WHERE (
    SELECT pg_my_temp_schema() <> 0 OR NOT current_setting('track_counts')::bool OR EXISTS (
      SELECT FROM unnest((SELECT $1::text::oid[])) id
      WHERE pg_stat_get_xact_tuples_inserted(id) + pg_stat_get_xact_tuples_updated(id) + pg_stat_get_xact_tuples_deleted(id) > 0)
  )
  AND l.pid = pg_backend_pid()
  AND (c.relpersistence = 't' OR l.mode = 'RowExclusiveLock' AND c.oid = ANY ((SELECT $1::text)::oid[]))
LIMIT 1`

// LastingSQLite returns one row if foreign keys are checked at COMMIT. SQLite doesn't tell
// which tables a transaction has changed.
const LastingSQLite = `SELECT 'PRAGMA defer_foreign_keys' FROM pragma_defer_foreign_keys WHERE defer_foreign_keys
UNION ALL
SELECT 'a deferred foreign key of the table ' || name FROM sqlite_master, pragma_foreign_keys
WHERE foreign_keys AND type = 'table' AND sql LIKE '%DEFERRABLE%INITIALLY%DEFERRED%'
LIMIT 1`
