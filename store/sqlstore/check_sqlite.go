package sqlstore

import (
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// tablesSQLite checks three things: IDs are compared byte for byte, the claims'
// table has no unique key but the primary key, and no trigger drops a row. The
// table must be STRICT: otherwise the same ID could be there twice, as text and
// as bytes.
func (c *checker) tablesSQLite() error {
	claims := c.names.Bare(schema.SQLite, schema.ProcessedMessages)
	return firstError(
		func() error {
			return c.equal("kind (WITHOUT ROWID, STRICT)", []string{"1 1"}, query.Clauses(
				"SELECT wr || ' ' || strict",
				"FROM pragma_table_list",
				"WHERE schema = 'main' AND name = ?",
			), claims)
		},
		func() error {
			return c.equal("key columns (name, type, NOT NULL, place in the key)", []string{"consumer_name TEXT 1 1", "message_id TEXT 1 2"}, query.Clauses(
				`SELECT name || ' ' || type || ' ' || "notnull" || ' ' || pk`,
				"FROM pragma_table_info(?, 'main')",
				"WHERE pk > 0",
				"ORDER BY pk",
			), claims)
		},
		func() error {
			columns := "SELECT * FROM pragma_index_xinfo(l.name, 'main') WHERE key = 1 ORDER BY seqno"
			return c.equal("unique keys (origin, columns and collations)", []string{"pk consumer_name BINARY,message_id BINARY"}, query.Clauses(
				"SELECT l.origin || ' ' || (SELECT group_concat(x.name || ' ' || x.coll) FROM ("+columns+") x)",
				"FROM pragma_index_list(?, 'main') l",
				`WHERE l."unique" = 1`,
				"ORDER BY 1",
			), claims)
		},
		func() error {
			return c.equal("triggers, which can swallow a claim", nil, query.Clauses(
				"SELECT name",
				"FROM main.sqlite_master",
				"WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE",
			), claims)
		},
	)
}
