package sqlscan

import (
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/run/writeback"
	"github.com/yekbar-go/yekbar/store/schema"
)

// This file finds the statements in the source of a function, a procedure or a trigger. It doesn't
// follow their conditions, so every statement counts.

// routineStatements splits a source at its semicolons, and where a statement follows a word such as THEN.
func routineStatements(d schema.Dialect, source string) (statements []tokenList) {
	declares := false
	for _, ts := range allTokens(d, source) {
		// PL/pgSQL declares variables until BEGIN, and one of them may be named lock.
		if declares && ts.word(0) == "lock" {
			ts = ts[1:]
		}
		declares = (declares || ts.hasWord("declare")) && !ts.hasWord("begin")

		for len(ts) > 0 {
			end := ts.nextStatement()
			statements = append(statements, ts[:end])
			ts = ts[end:]
		}
	}
	return statements
}

// nextStatement returns the index at which the second statement begins, or the length.
func (ts tokenList) nextStatement() int {
	// After THEN and DO, these have parts of their own.
	if ts.word(0) == "merge" || ts.word(0) == "insert" || (ts.word(0) == "with" && ts.hasWord("merge", "insert")) {
		return len(ts)
	}

	for i := range ts.outside {
		if slices.Contains(firstWords, ts.word(i)) && slices.Contains(wordsBeforeStatement, ts.word(i-1)) && !ts.isSign(i+1, "(") {
			return i
		}
	}
	return len(ts)
}

var (
	firstWords           = strings.Fields("select perform with insert replace update delete merge truncate lock call execute raise signal")
	wordsBeforeStatement = strings.Fields("begin atomic then else loop repeat do query in instead also")
)

// placeholders are those of PostgreSQL's format, with the word that they are a part of.
var placeholders = regexp.MustCompile(`\w*%(\d+\$)?-?\d*[ILs]\w*`)

// unknownPart stands in a text for a part that a routine computes. As a table, it matches every name.
const unknownPart = ` "` + writeback.Any + `" `

// builtText returns the text that a statement may put together from its strings, for EXECUTE. In a
// language such as Python, strings may also have double quotes.
func (ts tokenList) builtText(doubleQuotes bool) string {
	if ts.word(0) == "raise" || ts.word(0) == "signal" {
		return ""
	}

	var text strings.Builder
	for _, t := range ts {
		if t.kind == stringToken || (doubleQuotes && t.kind == quotedToken) {
			text.WriteString(placeholders.ReplaceAllLiteralString(t.text, unknownPart))
			text.WriteString(unknownPart)
		}
	}
	return text.String()
}

// columnsOfNew returns the columns of NEW that a statement of a trigger may assign.
func (ts tokenList) columnsOfNew(d schema.Dialect) (columns []string) {
	selectsInto := ts.hasWord("into")
	for i := range len(ts) - 2 {
		isAssigned := ts.isSign(i+3, "=") || (ts.isSign(i+3, ":") && ts.isSign(i+4, "=")) || selectsInto
		if ts.word(i) == "new" && ts.isSign(i+1, ".") && isAssigned {
			columns = append(columns, fold(d, ts[i+2].text))
		}
	}
	return columns
}
