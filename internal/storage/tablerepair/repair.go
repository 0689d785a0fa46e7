package tablerepair

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/tables"
	"github.com/yekbar-go/yekbar/store/schema"
)

// The columns of a table, and the SQL that repairs one, come from the texts of the
// migrations. So they never differ from what Migrate makes.

var (
	// columnLine matches a line of CREATE TABLE that declares a column. Lines for
	// keys and checks begin with a word in capitals.
	columnLine = regexp.MustCompile("(?m)^  [`\"]?([a-z_]+)[`\"]? .*[^,\n]")
	// addedColumn matches the declaration in ALTER TABLE, up to the end of its line.
	addedColumn = regexp.MustCompile("ADD COLUMN (?:IF NOT EXISTS )?(`?([a-z_]+)`? .*[^,\n])")
	comment     = regexp.MustCompile(`(?m)^-- .*\n| +-- .*$`)
	word        = regexp.MustCompile(`\w+`)
)

// ErrNoInstallation is the stores' error if the row with the installation's ID is missing. It
// wraps yekbar.ErrSchema, so that no message is blamed.
var ErrNoInstallation = fmt.Errorf("%w: table installation is empty: run yekbar migrate, which puts its row back or says how to", yekbar.ErrSchema)

// Columns returns the columns of each table after this release's migrations. The
// map's keys are the constants for tables, such as schema.ProcessedMessages.
func Columns(d schema.Dialect) (map[string][]string, error) { return ColumnsAt(d, schema.Version) }

// ColumnsAt is Columns for the tables of one version.
func ColumnsAt(d schema.Dialect, version int) (map[string][]string, error) {
	key := dialectVersion{d, version}
	known, isKnown := knownColumns.Load(key)
	if !isKnown {
		read, err := readColumns(d, version)
		if err != nil {
			return nil, err
		}
		known, _ = knownColumns.LoadOrStore(key, read)
	}

	// The caller may change its copy.
	columns := map[string][]string{}
	for table, names := range known.(map[string][]string) {
		columns[table] = slices.Clone(names)
	}
	return columns, nil
}

// knownColumns has the results of readColumns, by dialectVersion. A repair asks for every version
// while its transaction is open, and the server ends a transaction that is idle for too long.
var knownColumns sync.Map

type dialectVersion struct {
	dialect schema.Dialect
	version int
}

// readColumns reads the columns from the texts of the migrations.
func readColumns(d schema.Dialect, version int) (map[string][]string, error) {
	ss, err := withoutComments(schema.Names{}, d, version)
	if err != nil {
		return nil, err
	}
	columns := map[string][]string{}
	for _, table := range tables.All() {
		for _, column := range declarations(aboutTable(schema.Names{}, d, table.Name, ss)) {
			columns[table.Name] = append(columns[table.Name], column.name)
		}
	}
	return columns, nil
}

// Repair says how to repair one of Yekbar's own tables after it refused a row.
// table is "" if the error didn't name it. duplicate tells that a unique key was
// violated.
func Repair(n schema.Names, d schema.Dialect, table string, duplicate bool) string {
	what := "one of Yekbar's own tables is not as Yekbar made it"
	if table != "" {
		what = "Yekbar's own table " + n.Table(d, table) + " is not as Yekbar made it"
	}
	if column := tables.Of(table).Sequence; d == schema.PostgreSQL && duplicate && column != "" {
		name := n.Table(d, table)
		return fmt.Sprintf("%s: its sequence is behind its rows, as after a restore by logical replication: SELECT setval(pg_get_serial_sequence('%s', '%s'), (SELECT max(%s) FROM %s))",
			what, strings.ReplaceAll(name, "'", "''"), column, column, name)
	}
	return what + ": remove constraints, indexes and triggers that are not Yekbar's; yekbar doctor names missing rights and columns"
}

// MakeTable returns SQL that creates a table, its indexes and its initial rows.
// The SQL is one line.
func MakeTable(n schema.Names, d schema.Dialect, table string) (string, error) {
	return MakeTableAt(n, d, table, schema.Version)
}

// MakeTableAt is MakeTable for the tables of one version.
func MakeTableAt(n schema.Names, d schema.Dialect, table string, version int) (string, error) {
	ss, err := statementsFor(n, d, table, version)
	return strings.Join(strings.Fields(strings.Join(ss, "; ")), " "), err
}

// MakeColumn returns SQL that adds a column to a table that has rows. It
// returns "" where one statement can't do that: the column needs a value in
// each row, or a key, an index or a check uses it.
func MakeColumn(n schema.Names, d schema.Dialect, table, column string) (string, error) {
	ss, err := statementsFor(n, d, table, schema.Version)
	if err != nil {
		return "", err
	}
	uses := 0
	for _, w := range word.FindAllString(strings.Join(ss, " "), -1) {
		if w == column {
			uses++
		}
	}
	for _, c := range declarations(ss) {
		needed := (strings.Contains(c.text, "NOT NULL") && !strings.Contains(c.text, "DEFAULT")) || strings.Contains(c.text, "PRIMARY KEY")
		// SQLite can't add a column whose default is an expression.
		computed := d == schema.SQLite && strings.Contains(c.text, "DEFAULT (")
		if c.name == column && uses == 1 && !needed && !computed {
			return "ALTER TABLE " + n.Table(d, table) + " ADD COLUMN " + strings.Join(strings.Fields(c.text), " "), nil
		}
	}
	return "", nil
}

// A declaration is the SQL that declares a column.
type declaration struct{ name, text string }

// declarations returns the columns that the statements for one table declare.
func declarations(ss []string) (all []declaration) {
	for _, s := range ss {
		if strings.HasPrefix(s, "CREATE TABLE ") {
			body, _, _ := strings.Cut(s, "\n)") // the table's options may follow
			for _, m := range columnLine.FindAllStringSubmatch(body, -1) {
				all = append(all, declaration{m[1], m[0]})
			}
		}
		for _, m := range addedColumn.FindAllStringSubmatch(s, -1) {
			all = append(all, declaration{m[2], m[1]})
		}
	}
	return all
}

// statementsFor returns the statements about one table in the migrations up to a
// version, without comments. The first one creates the table. There are none if the
// dialect or the version lacks the table.
func statementsFor(n schema.Names, d schema.Dialect, table string, version int) ([]string, error) {
	ss, err := withoutComments(n, d, version)
	return aboutTable(n, d, table, ss), err
}

// withoutComments returns the statements of the migrations up to a version.
func withoutComments(n schema.Names, d schema.Dialect, version int) ([]string, error) {
	ss, err := schema.Statements(d, n, 0, version)
	for i, s := range ss {
		ss[i] = comment.ReplaceAllString(s, "")
	}
	return ss, err
}

// aboutTable returns those of the statements that make or change a table.
func aboutTable(n schema.Names, d schema.Dialect, table string, ss []string) (found []string) {
	name, bare := n.Table(d, table), schema.Quote(d, n.Bare(d, table))
	for _, s := range ss {
		index := strings.HasPrefix(s, "CREATE INDEX ") && (strings.Contains(s, " ON "+name+" (") || strings.Contains(s, " ON "+bare+" ("))
		if index || strings.HasPrefix(s, "CREATE TABLE "+name+" (") || strings.HasPrefix(s, "ALTER TABLE "+name) || strings.HasPrefix(s, "INSERT INTO "+name+" (") {
			found = append(found, s)
		}
	}
	return found
}
