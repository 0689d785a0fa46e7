package doctor

import (
	"regexp"
	"strings"

	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
)

// indexes compares Yekbar's indexes with the migrations. Each repair is a finding of its own,
// because PostgreSQL takes CONCURRENTLY only in a single statement.
func (e *examination) indexes() {
	if e.SQL == nil {
		return
	}
	before := len(e.findings)
	migrations, err := schema.Statements(e.Dialect, e.Names, 0, schema.Version)
	if err != nil {
		e.failed("indexes", err)
		return
	}
	valid := e.existingIndexes()
	for _, table := range schema.Tables() {
		have, seen := valid[strings.ToLower(e.Names.Bare(e.Dialect, table))]
		if !seen { // other checks report a missing or hidden table
			continue
		}
		for _, i := range e.indexesOf(table, migrations) {
			isValid, exists := have[strings.ToLower(i.name)]
			switch {
			case isValid:
			case i.name == primaryKey:
				e.add("indexes", Problem, i.create, "missing: the primary key of %s", table)
			case exists:
				e.add("indexes", Warning, "REINDEX INDEX CONCURRENTLY "+e.Names.Table(e.Dialect, i.name), "missing or invalid: %s of %s", i.name, table)
			default:
				e.add("indexes", Warning, i.create, "missing or invalid: %s of %s", i.name, table)
			}
		}
	}
	if len(e.findings) == before {
		e.ok("indexes", "none is missing")
	}
}

// primaryKey stands for the name of each primary key.
const primaryKey = "primary"

// existingIndexes returns whether each index is valid, by table and name in lower case.
func (e *examination) existingIndexes() map[string]map[string]bool {
	var rows [][]string
	switch e.Dialect {
	case schema.PostgreSQL:
		rows = e.list("indexes", `SELECT t.relname, CASE WHEN x.indisprimary THEN '`+primaryKey+`' ELSE i.relname END, (x.indisvalid OR x.indisprimary)::int
			FROM pg_catalog.pg_class t
			JOIN pg_catalog.pg_namespace n ON n.oid = t.relnamespace AND n.nspname = $1
			LEFT JOIN pg_catalog.pg_index x ON x.indrelid = t.oid
			LEFT JOIN pg_catalog.pg_class i ON i.oid = x.indexrelid`, e.Names.SchemaName())
	case schema.MariaDB:
		rows = e.list("indexes", "SELECT TABLE_NAME, INDEX_NAME, 1 FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = DATABASE() AND "+sqltext.IsOwnTable(e.Names))
	case schema.SQLite:
		rows = e.list("indexes", "SELECT tbl_name, name, 1 FROM sqlite_schema")
	}
	valid := map[string]map[string]bool{}
	for _, row := range rows {
		table := strings.ToLower(row[0])
		if valid[table] == nil {
			valid[table] = map[string]bool{}
		}
		valid[table][strings.ToLower(row[1])] = row[2] == "1"
	}
	return valid
}

// An index is one that a migration makes. create is SQL of one line.
type index struct{ name, create string }

// These match parts of the migrations.
var (
	sqlComment  = regexp.MustCompile(`(?m)^-- .*\n| +-- .*$`)
	createIndex = regexp.MustCompile(`^CREATE INDEX (?:IF NOT EXISTS )?(?:"main"\.)?"?(\w+)`)
	keyColumns  = regexp.MustCompile(`(?m)^  (?:PRIMARY KEY \((.*)\)|(\w+) .*PRIMARY KEY)`)
	mariaDBKey  = regexp.MustCompile("(?m)^  (?:KEY|ADD INDEX) `(\\w+)` +(\\(.*\\))")
	timeDefault = regexp.MustCompile("(?m)^  (`\\w+`) .* (DEFAULT \\(UTC_TIMESTAMP\\(6\\)\\))")
)

func (e *examination) indexesOf(table string, migrations []string) (all []index) {
	name := e.Names.Table(e.Dialect, table)
	bare := schema.Quote(e.Dialect, e.Names.Bare(e.Dialect, table))
	alter := "ALTER TABLE " + name + " "
	for _, s := range migrations {
		s = sqlComment.ReplaceAllString(s, "")
		if m := createIndex.FindStringSubmatch(s); m != nil && (strings.Contains(s, " ON "+name+" (") || strings.Contains(s, " ON "+bare+" (")) {
			if e.Dialect == schema.PostgreSQL {
				s = strings.Replace(s, "INDEX", "INDEX CONCURRENTLY", 1)
			}
			all = append(all, index{m[1], strings.ReplaceAll(s, "\n", " ")})
		}
		if !strings.HasPrefix(s, "CREATE TABLE "+name) && !strings.HasPrefix(s, "ALTER TABLE "+name) {
			continue
		}
		// Only a dump of PostgreSQL adds the keys after the rows. The store checks that of the claims.
		if m := keyColumns.FindStringSubmatch(s); m != nil && e.Dialect == schema.PostgreSQL && table != schema.ProcessedMessages {
			all = append(all, index{primaryKey, alter + "ADD PRIMARY KEY (" + m[1] + m[2] + ")"})
		}
		for _, m := range timeDefault.FindAllStringSubmatch(s, -1) { // MySQL 8.0.19 calls it invalid unless it is repeated
			alter += "ALTER COLUMN " + m[1] + " SET " + m[2] + ", "
		}
		for _, m := range mariaDBKey.FindAllStringSubmatch(s, -1) {
			all = append(all, index{m[1], alter + "ADD INDEX `" + m[1] + "` " + m[2]})
		}
	}
	return all
}
