package sqlscan

import (
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/store/schema"
)

type tokenList []token

// allTokens returns the tokens of each statement, in the database's default reading. Words are in
// lower case.
func allTokens(d schema.Dialect, sql string) []tokenList {
	usual, _ := readings(d, sql)
	statements := []tokenList{nil}
	for s := (&scanner{d: d, sql: sql, r: usual, start: -1}); s.pos < len(sql); s.tokens = s.tokens[:0] {
		s.next()
		if len(s.out) == len(statements) {
			statements = append(statements, nil)
		}
		for _, t := range s.tokens {
			if t.kind == wordToken {
				t.text = lowerASCII(t.text)
			}
			statements[len(s.out)] = append(statements[len(s.out)], t)
		}
	}
	return statements
}

// lowerASCII changes only the letters that PostgreSQL and SQLite change in a name.
func lowerASCII(s string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, s)
}

// fold returns the form in which a name from a token or from the catalog is compared. PostgreSQL
// tells names in quotes apart by their case.
func fold(d schema.Dialect, name string) string {
	switch d {
	case schema.PostgreSQL:
		return name
	case schema.SQLite:
		return lowerASCII(name)
	}
	return strings.ToLower(name)
}

// cut removes words and signs from the beginning, if all of them are there.
func (ts tokenList) cut(texts ...string) (rest tokenList, ok bool) {
	for i, text := range texts {
		if i >= len(ts) || ts[i].text != text || ts[i].kind == stringToken {
			return ts, false
		}
	}
	return ts[len(texts):], true
}

// name returns the parts of a name with dots, at the beginning.
func (ts tokenList) name() (parts []string) {
	for more := true; more && len(ts) > 0; ts, more = ts[1:].cut(".") {
		parts = append(parts, ts[0].text)
	}
	return parts
}

func (t token) isName() bool {
	return t.kind == quotedToken || (t.kind == wordToken && !slices.Contains(notNames, t.text))
}

// word returns the word at index i, or "" if there is another token or none.
func (ts tokenList) word(i int) string {
	if i < 0 || i >= len(ts) || ts[i].kind != wordToken {
		return ""
	}
	return ts[i].text
}

func (ts tokenList) isSign(i int, sign string) bool {
	return 0 <= i && i < len(ts) && ts[i] == token{otherToken, sign}
}

func (ts tokenList) hasWord(words ...string) bool {
	return slices.ContainsFunc(ts, func(t token) bool { return t.kind == wordToken && slices.Contains(words, t.text) })
}

// beginsStatement reports whether a change can begin at index i: at the start, or in or after WITH.
func (ts tokenList) beginsStatement(i int) bool {
	return i == 0 || (ts.word(0) == "with" && (ts.isSign(i-1, "(") || ts.isSign(i-1, ")")))
}

// outside yields the indices of the tokens outside of parentheses, with the outermost parentheses
// themselves. It ends before a parenthesis that closes without having opened.
func (ts tokenList) outside(yield func(int) bool) {
	depth := 0
	for i := range ts {
		if ts.isSign(i, ")") {
			depth--
		}
		if depth < 0 || (depth == 0 && !yield(i)) {
			return
		}
		if ts.isSign(i, "(") {
			depth++
		}
	}
}

// outermost returns the tokens that outside yields.
func (ts tokenList) outermost() (outer tokenList) {
	for i := range ts.outside {
		outer = append(outer, ts[i])
	}
	return outer
}

// maxOutline is the length in bytes after which an outline is cut.
const maxOutline = 300

// outline returns a text without its comments, and with ? for each string and number. So it can be
// logged although the handler has put values of a message into it.
func outline(d schema.Dialect, sql string) string {
	usual, others := readings(d, sql)
	var b strings.Builder
	for s := (&scanner{d: d, sql: sql, r: usual, start: -1}); s.pos < len(sql); s.tokens = s.tokens[:0] {
		start := s.pos
		afterToken := start == s.end
		s.next()
		if len(s.tokens) == 0 {
			continue
		}

		if !afterToken && b.Len() > 0 {
			b.WriteByte(' ')
		}
		source := sql[start:s.pos]
		isNumber := isDigit(source[0]) && !strings.HasSuffix(b.String(), "$")
		isString := s.tokens[0].kind == stringToken || (source[0] == '"' && d != schema.PostgreSQL)
		if isNumber || isString {
			source = "?"
		}
		b.WriteString(source)

		// If the text has several readings, nobody knows where a string ends.
		if b.Len() >= maxOutline || (isString && len(others) > 0) {
			return b.String() + " …"
		}
	}
	return b.String()
}
