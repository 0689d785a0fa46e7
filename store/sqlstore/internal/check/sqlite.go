package check

import (
	"strings"

	"github.com/yekbar-go/yekbar/internal/storage/tablerepair"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// tablesSQLite checks three things: IDs are compared byte for byte, the claims'
// table has no unique key but the primary key, and no trigger drops a row. The
// table must be STRICT: otherwise the same ID could be there twice, as text and
// as bytes.
func (c *Checker) tablesSQLite() error {
	err := c.demandNoTriggers(query.Clauses(
		"SELECT name",
		"FROM main.sqlite_master",
		"WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE",
	))
	if err != nil {
		return err
	}

	repair, err := c.rebuildClaimsSQLite()
	if err != nil {
		return err
	}
	const keyColumns = "SELECT * FROM pragma_index_xinfo(l.name, 'main') WHERE key = 1 ORDER BY seqno"
	return c.demandTraits(repair,
		trait{"kind (WITHOUT ROWID, STRICT)", []string{"1 1"}, query.Clauses(
			"SELECT wr || ' ' || strict",
			"FROM pragma_table_list",
			"WHERE schema = 'main' AND name = ?",
		)},
		trait{"key columns (name, type, NOT NULL, place in the key)", []string{"consumer_name TEXT 1 1", "message_id TEXT 1 2"}, query.Clauses(
			`SELECT name || ' ' || type || ' ' || "notnull" || ' ' || pk`,
			"FROM pragma_table_info(?, 'main')",
			"WHERE pk > 0",
			"ORDER BY pk",
		)},
		trait{"unique keys (origin, columns and collations)", []string{"pk consumer_name BINARY,message_id BINARY"}, query.Clauses(
			"SELECT l.origin || ' ' || (SELECT group_concat(x.name || ' ' || x.coll) FROM ("+keyColumns+") x)",
			"FROM pragma_index_list(?, 'main') l",
			`WHERE l."unique" = 1`,
			"ORDER BY 1",
		)},
	)
}

// rebuildClaimsSQLite returns SQL that copies the claims into a new table, because SQLite can't
// alter a key. It converts the values, because the old table may not be STRICT.
func (c *Checker) rebuildClaimsSQLite() (string, error) {
	create, err := tablerepair.MakeTable(c.sql.Names, schema.SQLite, schema.ProcessedMessages)
	const columns = "CAST(consumer_name AS TEXT), CAST(message_id AS TEXT), state, CAST(fingerprint AS BLOB)"
	return strings.Join([]string{
		"BEGIN IMMEDIATE",
		"CREATE TEMP TABLE kept_claims AS SELECT " + columns + ", CAST(COALESCE(processed_at, " + c.sql.Now() + ") AS TEXT), CAST(envelope AS BLOB) FROM " + c.claims,
		"DROP TABLE " + c.claims,
		create,
		"INSERT OR IGNORE INTO " + c.claims + " SELECT * FROM temp.kept_claims",
		"DROP TABLE temp.kept_claims",
		"COMMIT",
	}, "; "), err
}
