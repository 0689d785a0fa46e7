package doctor

import (
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/operator/dbadmin"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A program is a trigger or a routine.
type program struct {
	name    string // with its kind
	definer string // "" if it runs with its caller's rights
	level   Level  // of its findings: a broken trigger stops writes, but a routine may be unused
	references
}

// objectsMariaDB needs rights to the whole database. The server hides an object from a user
// without a right to it, so that it would seem to be missing.
func (e *examination) objectsMariaDB() {
	if !e.hasRight("SELECT") || !e.hasRight("EXECUTE") || !e.hasRight("TRIGGER") {
		e.skipped(checkObjects, "run yekbar doctor as a user with SELECT, EXECUTE and TRIGGER on the whole database", "this user can't see whether triggers and views lack a routine or a table")
		return
	}
	programs := e.programs()
	tables := e.names("SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE()")
	for _, p := range programs {
		for _, name := range missing(p.tables, tables) {
			e.lacks(Warning, restoreIt, p.name, "table", name)
		}
	}
	e.routines(programs)
	e.definers(programs)
	for _, key := range e.list(checkObjects, `SELECT DISTINCT TABLE_NAME, REFERENCED_TABLE_NAME FROM information_schema.KEY_COLUMN_USAGE
		WHERE TABLE_SCHEMA = DATABASE() AND REFERENCED_TABLE_SCHEMA = DATABASE() ORDER BY 1, 2`) {
		for _, name := range missing([]string{strings.ToLower(key[1])}, tables) {
			e.lacks(Warning, restoreIt, "a foreign key of "+key[0], "table", name)
		}
	}
	for _, view := range e.list(checkObjects, "SELECT TABLE_NAME FROM information_schema.VIEWS WHERE TABLE_SCHEMA = DATABASE() AND SECURITY_TYPE = 'DEFINER' ORDER BY 1") {
		err := e.compile("SELECT * FROM " + schema.Quote(e.Dialect, view[0]))
		switch sqlerror.StateOrNumber(err) {
		case "1356", "1449", "1446", "1045": // it is invalid, or its definer is gone
			e.add(checkObjects, Warning, "restore its tables, its functions and its definer", "view %s can't be read: %v", view[0], err)
		}
	}
}

// programs leaves out those in Oracle's syntax, where names may belong to packages.
func (e *examination) programs() (all []program) {
	for _, row := range e.list(checkObjects, `SELECT TRIGGER_NAME, DEFINER, DATABASE(), ACTION_STATEMENT
		FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = DATABASE() AND SQL_MODE NOT LIKE '%ORACLE%' ORDER BY 1`) {
		all = append(all, program{"trigger " + row[0], row[1], Problem, referencesIn(e.Dialect, row[2], e.source("TRIGGER", row[0], row[3]))})
	}
	for _, row := range e.list(checkObjects, `SELECT ROUTINE_NAME, IF(SECURITY_TYPE = 'DEFINER', DEFINER, ''), DATABASE(), IF(ROUTINE_BODY = 'SQL', ROUTINE_DEFINITION, ''), ROUTINE_TYPE
		FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = DATABASE() AND ROUTINE_TYPE IN ('FUNCTION', 'PROCEDURE') AND SQL_MODE NOT LIKE '%ORACLE%' ORDER BY 1`) {
		p := program{"routine " + row[0], row[1], Warning, referencesIn(e.Dialect, row[2], e.source(row[4], row[0], row[3]))}
		p.tables = nil // they are often temporary ones of its caller
		all = append(all, p)
	}
	return all
}

// source returns a program's code as it was written. In the body that MySQL's catalog has,
// quotes inside of strings have lost their escapes.
func (e *examination) source(kind, name, body string) string {
	if !strings.ContainsAny(body, `'"`) {
		return body
	}
	if rows := e.list(checkObjects, "SHOW CREATE "+kind+" "+schema.Quote(e.Dialect, name)); len(rows) > 0 {
		return rows[0][2]
	}
	return ""
}

// constructors are built in, but MariaDB calls them missing if they get no arguments.
var constructors = []string{"point", "linestring", "polygon", "multipoint", "multilinestring", "multipolygon", "geometrycollection"}

func (e *examination) routines(programs []program) {
	const mend = "restore the routines: a dump has them only with --routines. For Yekbar's own, run yekbar outbox install"
	known := e.names(`SELECT CONVERT(ROUTINE_NAME USING utf8mb4) FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = DATABASE()
		UNION ALL SELECT CONVERT(WORD USING utf8mb4) FROM information_schema.KEYWORDS`)
	builtIn := func(name string) bool { // MySQL has no list of them
		known[name] = slices.Contains(constructors, name) || sqlerror.StateOrNumber(e.compile("SELECT "+name+"()")) != "1305"
		return known[name]
	}
	for _, p := range programs {
		for _, name := range slices.Concat(missing(p.procedures, known), slices.DeleteFunc(missing(p.functions, known), builtIn)) {
			e.lacks(p.level, mend, p.name, "routine", name)
		}
	}
}

func (e *examination) definers(programs []program) {
	programs = slices.DeleteFunc(slices.Clone(programs), func(p program) bool { return p.definer == "" })
	if len(programs) == 0 {
		return
	}
	exists := map[string]bool{}
	fold := func(account string) string { return strings.ToLower(strings.TrimSuffix(account, "@")) } // a role has no host
	err := dbadmin.EachRow(e.ctx, e.SQL, "SELECT User, Host FROM mysql.user", func(row []string) { exists[fold(row[0]+"@"+row[1])] = true })
	if err != nil {
		e.skipped(checkObjects, "run yekbar doctor as a user who may read mysql.user", "this user can't see whether the definers of triggers and routines exist")
		return
	}
	for _, p := range programs {
		if !exists[fold(p.definer)] {
			e.lacks(p.level, "create that user with its rights, or create the "+p.name+" again with another DEFINER", p.name, "definer", p.definer)
		}
	}
}
