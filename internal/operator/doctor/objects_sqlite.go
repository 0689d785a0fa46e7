package doctor

import "github.com/yekbar-go/yekbar/store/schema"

// objectsSQLite looks only for tables: each program may bring its own functions and collations.
func (e *examination) objectsSQLite() {
	tables := e.names("SELECT name FROM sqlite_schema WHERE type IN ('table', 'view')")
	for _, trigger := range e.list(checkObjects, "SELECT name, sql FROM sqlite_schema WHERE type = 'trigger' ORDER BY 1") {
		for _, name := range missing(referencesIn(e.Dialect, "main", trigger[1]).tables, tables) {
			e.lacks(Problem, restoreIt, "trigger "+trigger[0], "table", name)
		}
	}
	for _, view := range e.list(checkObjects, "SELECT name, sql FROM sqlite_schema WHERE type = 'view' ORDER BY 1") {
		if e.compile("SELECT * FROM "+schema.Quote(e.Dialect, view[0])) == nil {
			continue
		}
		// A missing function has the same code as a missing table, so the catalog decides.
		for _, name := range missing(referencesIn(e.Dialect, "main", view[1]).read, tables) {
			e.lacks(Warning, restoreIt, "view "+view[0], "table", name)
		}
	}
	for _, key := range e.list(checkObjects, `SELECT DISTINCT t.name, k."table"
		FROM sqlite_schema t, pragma_foreign_key_list(t.name) k
		WHERE t.type = 'table' AND k."table" COLLATE NOCASE NOT IN (SELECT name FROM sqlite_schema)
		ORDER BY 1, 2`) {
		e.lacks(Warning, restoreIt, "a foreign key of "+key[0], "table", key[1])
	}
}
