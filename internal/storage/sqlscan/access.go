package sqlscan

import (
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/store/schema"
)

// An Access says whether a text plainly changes the database. A function that a query calls may
// change it too, but only the server knows that.
type Access uint8

const (
	Reads    Access = iota // it shows no change
	MayWrite               // it begins a transaction that can write, or the text is unknown
	Writes                 // it contains a change
)

// AccessOf returns the highest Access among the statements of a text. For "" it is MayWrite.
func AccessOf(d schema.Dialect, sql string) Access {
	statements := Statements(d, sql)
	if len(statements) == 0 {
		return MayWrite
	}

	highest := Reads
	for _, s := range statements {
		highest = max(highest, s.access)
	}
	return highest
}

// accessOfStart judges a statement by its first words.
func accessOfStart(d schema.Dialect, k Kind, words []string) Access {
	if len(words) > 0 && slices.Contains(writingStarts, words[0]) {
		return Writes
	}

	// SQLite has no read-only transactions, and its drivers may ignore the option.
	readOnly := d != schema.SQLite && strings.Contains(strings.Join(words, " "), "READ ONLY")
	if k == Begin && !readOnly {
		return MayWrite
	}
	return Reads
}

// accessOfToken finds a change inside a query. words are the first words of the statement, and last
// and beforeLast are the two tokens before t.
func accessOfToken(words []string, beforeLast, last, t token) Access {
	// Most of these keywords may also name a column. Then a sign follows them, or a dot precedes them.
	isQuery := len(words) > 0 && (words[0] == "SELECT" || words[0] == "WITH")
	if !isQuery || last.kind != wordToken || t.kind > quotedToken || beforeLast == (token{otherToken, "."}) {
		return Reads
	}

	// INTO and a name belong to INSERT, MERGE, REPLACE or SELECT INTO. INTO @variable only reads.
	if strings.EqualFold(last.text, "INTO") {
		return Writes
	}

	// In WITH, a statement begins after a parenthesis. The UPDATE of FOR UPDATE doesn't.
	beginsStatement := words[0] == "WITH" && (beforeLast == token{otherToken, "("} || beforeLast == token{otherToken, ")"})
	if beginsStatement && (strings.EqualFold(last.text, "UPDATE") || strings.EqualFold(last.text, "DELETE")) {
		return Writes
	}
	return Reads
}

// writingStarts are the first words of statements that write. CALL and DO count, because they are
// sent for their effect.
var writingStarts = strings.Fields(`
	INSERT UPDATE DELETE MERGE REPLACE TRUNCATE COPY LOAD CALL DO
	CREATE ALTER DROP RENAME REFRESH GRANT REVOKE`)
