package sqlstore

import (
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/store/sqlscan"
)

// An inspection is what the guard learns from a text of SQL before it sends it.
type inspection struct {
	statements []sqlscan.Statement
	what       string                  // the statement's first words, for errors
	endsTx     string                  // the first words of a statement that ends the transaction; such a text is refused
	problem    string                  // another reason to refuse the text
	needsFence bool                    // the text could end the transaction unseen, see fence
	rollbackTo string                  // the savepoint, if ROLLBACK TO is all that the text does
	savepoints []func(*savepointStack) // the text's changes to the savepoints
}

func inspect(d Dialect, query string) inspection {
	ss := sqlscan.Statements(d.schema(), query)
	if len(ss) == 0 {
		return inspection{what: "(empty)"}
	}
	i := inspection{statements: ss, what: ss[0].What(), needsFence: d == MariaDB && len(ss) > 1}
	for _, s := range ss {
		name := s.Savepoint
		switch {
		case s.Kind.Boundary(), d == MariaDB && commitsImplicitly(s):
			if i.endsTx == "" {
				i.endsTx = s.What()
			}
		case s.Kind == sqlscan.Savepoint:
			i.savepoints = append(i.savepoints, func(s *savepointStack) { s.set(name) })
		case s.Kind == sqlscan.RollbackTo:
			i.savepoints = append(i.savepoints, func(s *savepointStack) { s.rollbackTo(name) })
		case s.Kind == sqlscan.Release:
			i.savepoints = append(i.savepoints, func(s *savepointStack) { s.release(name) })
		case d == MariaDB && (s.Executable || s.Unterminated || !neverCommits(s)):
			i.needsFence = true
			i.what = s.What()
			if i.what == "" {
				i.what = "a statement"
			}
		}
	}
	if len(ss) == 1 && ss[0].Kind == sqlscan.RollbackTo {
		i.rollbackTo = ss[0].Savepoint
	}
	switch {
	case len(i.savepoints) == 0:
	case len(i.savepoints) == len(ss):
		i.needsFence = false
	case i.needsFence:
		// RELEASE of the fence would also release the handler's savepoints.
		i.problem = "this text has savepoints and other statements: send them one at a time"
	}
	return i
}

// firstWords names a text in errors, without its values.
func firstWords(d Dialect, query string) string {
	if ss := sqlscan.Statements(d.schema(), query); len(ss) > 0 && len(ss[0].Words) > 0 {
		return strings.Join(ss[0].Words[:min(2, len(ss[0].Words))], " ")
	}
	return "(empty)"
}

// commitsImplicitly reports whether MariaDB or MySQL commits before the
// statement, or whether the statement makes them commit after each one that
// follows. The first word decides; where it could mean something else too, the
// second word does. Sources: MariaDB's "SQL statements That Cause an Implicit
// Commit", and MySQL's section 15.3.3.
func commitsImplicitly(s sqlscan.Statement) bool {
	word := func(i int) string {
		if i < len(s.Words) {
			return s.Words[i]
		}
		return ""
	}
	switch word(0) {
	case "ALTER", "BACKUP", "CACHE", "CHANGE", "CHECK", "CLONE", "FLUSH", "GRANT", "IMPORT", "INSTALL", "LOCK",
		"OPTIMIZE", "RENAME", "REPAIR", "RESET", "RESTART", "REVOKE", "SHUTDOWN", "START", "STOP", "TRUNCATE",
		"UNINSTALL", "UNLOCK", "XA":
		return true
	case "CREATE", "DROP":
		// Those of a temporary table don't commit. TEMPORARY can be the fourth
		// word, as in CREATE OR REPLACE TEMPORARY TABLE.
		return !slices.Contains(s.Words, "TEMPORARY")
	case "ANALYZE":
		// ANALYZE TABLE commits; MariaDB's ANALYZE SELECT doesn't.
		return slices.Contains([]string{"TABLE", "TABLES", "LOCAL", "NO_WRITE_TO_BINLOG"}, word(1))
	case "LOAD":
		return word(1) == "INDEX"
	case "SET":
		// SET a = 1, autocommit = 1: the name can be anywhere in the text.
		text := strings.ToUpper(s.Text)
		return word(1) == "PASSWORD" || word(1) == "DEFAULT" ||
			strings.Contains(text, "AUTOCOMMIT") || strings.Contains(text, "COMPLETION_TYPE")
	}
	return false
}

// neverCommits reports whether the statement can't commit on MariaDB or MySQL,
// whatever it calls: stored functions and triggers must not commit
// (ER_COMMIT_NOT_ALLOWED_IN_SF_OR_TRG).
func neverCommits(s sqlscan.Statement) bool {
	if len(s.Words) == 0 {
		return false
	}
	switch s.Words[0] {
	case "SELECT", "INSERT", "UPDATE", "DELETE", "REPLACE", "WITH", "VALUES", "TABLE", "DO", "SHOW", "DESCRIBE", "DESC",
		"EXPLAIN", "HANDLER", "PREPARE", "DEALLOCATE", "USE", "LOAD", "SIGNAL":
		return true
	case "SET":
		return len(s.Words) < 2 || s.Words[1] != "STATEMENT"
	}
	return false
}

// A savepointStack follows a transaction's savepoints. It compares names as the
// databases do: sqlscan folds the names that PostgreSQL folds, and MariaDB and
// SQLite ignore case even in quotes.
type savepointStack struct {
	dialect Dialect
	names   []string
}

func (s *savepointStack) key(name string) string {
	if s.dialect == PostgreSQL {
		return name
	}
	return strings.ToLower(name)
}

// find returns -1 if there is no savepoint of this name.
func (s *savepointStack) find(name string) int {
	name = s.key(name)
	for i := len(s.names) - 1; i >= 0; i-- {
		if s.names[i] == name {
			return i
		}
	}
	return -1
}

// set adds a savepoint. MariaDB drops an older one of the same name; the others
// keep both.
func (s *savepointStack) set(name string) {
	if i := s.find(name); i >= 0 && s.dialect == MariaDB {
		s.names = append(s.names[:i], s.names[i+1:]...)
	}
	s.names = append(s.names, s.key(name))
}

// rollbackTo drops the savepoints that were set after this one.
func (s *savepointStack) rollbackTo(name string) {
	if i := s.find(name); i >= 0 {
		s.names = s.names[:i+1]
	}
}

// release drops the savepoint and those that were set after it.
func (s *savepointStack) release(name string) {
	if i := s.find(name); i >= 0 {
		s.names = s.names[:i]
	}
}
