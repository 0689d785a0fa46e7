package sqlscan

import (
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/store/schema"
)

// A Statement is one statement of a text.
type Statement struct {
	// Text is the statement without the spaces, semicolons and comments around
	// it.
	Text string
	// Words are its first keywords and identifiers in capitals, without quotes.
	// There are at most four. Other tokens are left out: the words of
	// "SET @@autocommit = 0" are SET and AUTOCOMMIT.
	Words []string
	// Kind says what it does to the transaction.
	Kind Kind
	// Savepoint is the name in SAVEPOINT, ROLLBACK TO and RELEASE. It is in lower
	// case where the database ignores case.
	Savepoint string
	// Returning tells that it has the word RETURNING outside of parentheses.
	Returning bool
	// Params is the highest number of its parameters ($1, $2 and so on). It is
	// only for PostgreSQL.
	Params int
	// Calls are the names that stand before a parenthesis, each once. They include
	// all functions and procedures that it calls. It is only for PostgreSQL.
	Calls []string
	// Executable tells that a part of it is in a comment that MariaDB or MySQL
	// executes, depending on the server's version.
	Executable bool
	// Unterminated tells that a quote or comment in it has no end.
	Unterminated bool

	access Access
	end    int // where Text ends in the whole text
}

// A Kind says what a statement does to the transaction.
type Kind uint8

const (
	Other      Kind = iota
	Begin           // BEGIN, START TRANSACTION
	Commit          // COMMIT, END, PREPARE TRANSACTION
	Rollback        // ROLLBACK, ABORT
	Savepoint       // SAVEPOINT
	RollbackTo      // ROLLBACK TO
	Release         // RELEASE
)

// Boundary reports whether the statement begins or ends a transaction.
func (k Kind) Boundary() bool { return k == Begin || k == Commit || k == Rollback }

// What returns the statement's first words, for an error.
func (s Statement) What() string { return strings.Join(s.Words, " ") }

// Statements returns the statements of a text in their order. If the text can be
// read in several ways, the statements that only occur in another reading follow.
// Don't change the slice: other callers may get the same one.
func Statements(d schema.Dialect, sql string) []Statement {
	ss, known := scannedTexts.get(d, sql)
	if !known {
		ss = scanAll(d, sql)
		scannedTexts.put(d, sql, ss)
	}
	return ss
}

var scannedTexts textCache[[]Statement]

func scanAll(d schema.Dialect, sql string) []Statement {
	first, rest := readings(d, sql)
	ss := scan(d, sql, first)
	for _, r := range rest {
		for _, s := range scan(d, sql, r) {
			if !slices.ContainsFunc(ss, func(o Statement) bool { return o.same(s) }) {
				ss = append(ss, s)
			}
		}
	}
	return ss
}

// Boundary returns the first statement of a text that begins or ends a
// transaction. ok is false if there is none.
func Boundary(d schema.Dialect, sql string) (s Statement, ok bool) {
	for _, s := range Statements(d, sql) {
		if s.Kind.Boundary() {
			return s, true
		}
	}
	return Statement{}, false
}

// Harmless reports whether a text for PostgreSQL is certainly a single
// statement that can't end its transaction. It must begin with one of a few
// words, and no other statement may follow. Comments with "--" may precede it,
// as sqlc writes them.
//
// A function that the statement calls can't end the transaction either:
// PostgreSQL refuses its COMMIT (2D000).
func Harmless(sql string) bool {
	sql = strings.TrimLeft(sql, " \t\r\n")
	for strings.HasPrefix(sql, "--") {
		line := strings.IndexAny(sql, "\r\n")
		if line < 0 {
			return false
		}
		sql = strings.TrimLeft(sql[line:], " \t\r\n")
	}
	end := 0
	for end < len(sql) && isWordPart(sql[end]) {
		end++
	}
	if _, ok := harmless[strings.ToUpper(sql[:end])]; !ok {
		return false
	}
	end = strings.IndexByte(sql, ';')
	return end < 0 || strings.Trim(sql[end:], "; \t\r\n") == ""
}

var harmless = map[string]struct{}{"SELECT": {}, "INSERT": {}, "UPDATE": {}, "DELETE": {}, "MERGE": {}, "WITH": {}, "VALUES": {}}

func (s Statement) same(o Statement) bool {
	return s.Kind == o.Kind && s.Savepoint == o.Savepoint && s.access == o.access && slices.Equal(s.Words, o.Words) && slices.Equal(s.Calls, o.Calls)
}

// A reading is one way to read a text, which depends on the session's settings.
type reading struct {
	backslash       bool // a backslash escapes in '…'
	doubleBackslash bool // a backslash escapes in "…"
	executable      bool // /*! … */ is executed
}

// readings returns the database's default reading, and all others that differ for
// this text.
func readings(d schema.Dialect, sql string) (first reading, rest []reading) {
	switch d {
	case schema.PostgreSQL:
		if strings.Contains(sql, `\`) {
			rest = []reading{{backslash: true}}
		}
	case schema.MariaDB:
		first = reading{true, true, true}
		one, both := []bool{true}, []bool{true, false}
		escapes, comments := one, one
		if strings.Contains(sql, `\`) {
			escapes = both
		}
		if strings.Contains(sql, "/*!") || strings.Contains(sql, "/*M!") {
			comments = both
		}
		for _, e := range escapes {
			for _, de := range escapes {
				for _, x := range comments {
					if r := (reading{e, de, x}); r != first {
						rest = append(rest, r)
					}
				}
			}
		}
	}
	return first, rest
}

// classify returns the kind of the statement that begins with these tokens.
func classify(d schema.Dialect, ts []token) (k Kind, savepoint string) {
	word := func(i int) string {
		if i < len(ts) && ts[i].kind == wordToken {
			return strings.ToUpper(ts[i].text)
		}
		return ""
	}
	name := func(i int) string {
		if word(i) == "SAVEPOINT" && i+1 < len(ts) {
			i++
		}
		if i >= len(ts) {
			return ""
		}
		if d == schema.PostgreSQL && ts[i].kind != wordToken {
			return ts[i].text
		}
		return strings.ToLower(ts[i].text)
	}
	switch word(0) {
	case "BEGIN", "START":
		return Begin, ""
	case "COMMIT", "END":
		return Commit, ""
	case "PREPARE":
		if d == schema.PostgreSQL && word(1) == "TRANSACTION" {
			return Commit, ""
		}
	case "ABORT":
		return Rollback, ""
	case "ROLLBACK":
		i := 1
		if w := word(i); w == "WORK" || w == "TRANSACTION" {
			i++
		}
		if d == schema.SQLite && i < len(ts) && word(i) != "TO" && word(i+1) == "TO" {
			i++ // ROLLBACK TRANSACTION name TO …
		}
		if word(i) == "TO" {
			return RollbackTo, name(i + 1)
		}
		return Rollback, ""
	case "SAVEPOINT":
		if len(ts) > 1 {
			return Savepoint, name(1)
		}
	case "RELEASE":
		return Release, name(1)
	}
	return Other, ""
}
