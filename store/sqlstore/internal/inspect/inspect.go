// Package inspect tells sqlstore's guard what a handler's SQL would do to the transaction: end it,
// perhaps end it unseen, or change its savepoints. It only reads the text, and sends nothing.
package inspect

import (
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A Result describes a text of SQL, which may have several statements.
type Result struct {
	What       string // the statement's first words, for errors
	EndsTx     string // the first words of a statement that ends the transaction; the guard refuses it
	Problem    string // another reason to refuse the text
	RollbackTo string // the savepoint, if ROLLBACK TO is all that the text does

	// NeedsFence says that the text could end the transaction unseen, as CALL can on MariaDB. The
	// guard then sets a savepoint before it, the fence, and checks afterwards that it still exists.
	NeedsFence bool

	statements []sqlscan.Statement
	savepoints []func(*Savepoints) // the text's changes to the savepoints
}

// Text inspects a text of SQL. On Vitess, also call [Result.AddVitess].
func Text(d schema.Dialect, query string) Result {
	statements := sqlscan.Statements(d, query)
	if len(statements) == 0 {
		return Result{What: "(empty)"}
	}

	i := Result{statements: statements, What: statements[0].What(), NeedsFence: d == schema.MariaDB && len(statements) > 1}
	for _, s := range statements {
		name := s.Savepoint
		switch {
		case s.Kind.Boundary(), d == schema.MariaDB && commitsImplicitly(s):
			if i.EndsTx == "" {
				i.EndsTx = s.What()
			}
		case s.Kind == sqlscan.Savepoint:
			i.savepoints = append(i.savepoints, func(s *Savepoints) { s.set(name) })
		case s.Kind == sqlscan.RollbackTo:
			i.savepoints = append(i.savepoints, func(s *Savepoints) { s.rollbackTo(name) })
		case s.Kind == sqlscan.Release:
			i.savepoints = append(i.savepoints, func(s *Savepoints) { s.release(name) })
		case d == schema.MariaDB && (s.Executable || s.Unterminated || !neverCommits(s)):
			i.NeedsFence = true
			i.What = s.What()
			if i.What == "" {
				i.What = "a statement"
			}
		}
	}

	if len(statements) == 1 && statements[0].Kind == sqlscan.RollbackTo {
		i.RollbackTo = statements[0].Savepoint
	}

	switch {
	case len(i.savepoints) == len(statements):
		// The text only changes savepoints, so it can't end the transaction.
		i.NeedsFence = false
	case len(i.savepoints) > 0 && i.NeedsFence:
		// RELEASE of the fence would also release the handler's savepoints.
		i.Problem = "this text has savepoints and other statements: send them one at a time"
	}
	return i
}

// FirstWords names a text in errors, without its values.
func FirstWords(d schema.Dialect, query string) string {
	if statements := sqlscan.Statements(d, query); len(statements) > 0 && len(statements[0].Words) > 0 {
		return strings.Join(statements[0].Words[:min(2, len(statements[0].Words))], " ")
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

// AddVitess adds the dangers that a text has only on Vitess.
func (i *Result) AddVitess() {
	for _, s := range i.statements {
		if len(s.Words) == 0 || i.EndsTx != "" {
			continue
		}
		switch first, text := s.Words[0], strings.ToUpper(s.Text); {
		case first == "CREATE" || first == "DROP":
			i.EndsTx = s.What() + ", before which Vitess commits, also for a temporary table"
		case first == "USE":
			i.EndsTx = "USE, which would send later claims to another shard"
		case first == "SET" && strings.Contains(text, "TRANSACTION_MODE"):
			i.EndsTx = "SET transaction_mode, which could let Vitess commit a claim without its change"
		case first == "SET" || strings.Contains(text, "SCATTER_ERRORS_AS_WARNINGS"):
			i.NeedsFence = true // Vitess can roll back at a shard's error, and still report success
		}
	}
}
