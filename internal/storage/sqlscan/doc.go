// Package sqlscan finds the statements in an SQL text, and says which of them begin or end a
// transaction. With it, stores refuse a handler's COMMIT before it is sent.
//
//	s, ok := sqlscan.Boundary(schema.PostgreSQL, "UPDATE stock SET units = 0; COMMIT")
//	// ok is true, and s.Kind is sqlscan.Commit
//
// The package doesn't parse the SQL grammar. It knows only where a statement
// begins: it reads comments, quotes and semicolons by the rules of the
// databases' manuals. These are, for PostgreSQL, section 4.1, "Lexical
// Structure"; for MariaDB, "Comment Syntax" and "String Literals"; for SQLite,
// "SQL Comment Syntax" and "Complete".
//
// Some settings of the session change these rules: standard_conforming_strings,
// NO_BACKSLASH_ESCAPES, ANSI_QUOTES, and the server's version for an executable
// comment. The package doesn't know the settings, so it reads the text in every
// possible way, and returns the statements of all readings.
//
// [Sharing] uses the statements to notice state that would pass between the messages
// of a batch.
//
// [WriteBack] tells the package writeback which tables a statement touches. tables.go, select.go and
// routine.go read that from a text. uses.go follows its names through the objects that a [Catalog]
// has found.
//
// [Boundary] has two limits. It can't see what a procedure does, so stores must check the
// transaction again before they commit. And it takes the END of PostgreSQL's
// CREATE FUNCTION … BEGIN ATOMIC for a statement.
package sqlscan
