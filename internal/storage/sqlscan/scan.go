package sqlscan

import (
	"slices"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar/store/schema"
)

type tokenKind uint8

const (
	wordToken   tokenKind = iota // keyword or unquoted identifier
	quotedToken                  // quoted identifier, or a string that may be an identifier
	stringToken
	otherToken
)

type token struct {
	kind tokenKind
	text string // without quotes
}

// maxTokens is how many tokens of a statement are kept. That is enough for its
// kind and its words.
const maxTokens = 16

// A scanner splits a text into statements.
type scanner struct {
	d      schema.Dialect
	sql    string
	r      reading
	pos    int
	inExec bool // pos is between /*! and */

	out []Statement // the finished statements

	// The current statement:
	start          int // where its first token begins; -1: there is none yet
	end            int // where its last token ends
	tokens         []token
	words          []string
	executable     bool // a token was between /*! and */
	unterminated   bool // a quote or comment has no end
	trigger        trigger
	depth          int  // of the parentheses around pos
	returning      bool // RETURNING was found outside of parentheses
	params         int
	previous       token
	beforePrevious token
	access         Access
	calls          []string
}

// scan splits a text in one reading.
func scan(d schema.Dialect, sql string, r reading) []Statement {
	s := &scanner{d: d, sql: sql, r: r, start: -1}
	for s.pos < len(sql) {
		s.next()
	}
	s.finish()
	return s.out
}

// next reads one token, comment or space.
func (s *scanner) next() {
	c := s.sql[s.pos]
	rest := s.sql[s.pos:]
	switch {
	case c <= ' ':
		s.pos++
	case strings.HasPrefix(rest, "/*"):
		s.comment()
	case s.inExec && strings.HasPrefix(rest, "*/"):
		s.inExec = false
		s.pos += 2
	case s.lineComment(rest):
		s.skipLine()
	case c == ';':
		s.pos++
		if s.trigger.open() {
			s.trigger.semicolon()
			s.end = s.pos
			return
		}
		s.finish()
	case c == '\'':
		s.quoted(s.pos, 1, '\'', s.r.backslash, stringToken)
	case c == '"':
		s.quoted(s.pos, 1, '"', s.d == schema.MariaDB && s.r.doubleBackslash, quotedToken)
	case c == '`' && s.d != schema.PostgreSQL:
		s.quoted(s.pos, 1, '`', false, quotedToken)
	case c == '[' && s.d == schema.SQLite:
		s.bracketed()
	case c == '$' && s.d == schema.PostgreSQL:
		s.dollar()
	case isDigit(c):
		s.take(otherToken, s.wordEnd())
	case isWordStart(c) || (c == '$' && s.d == schema.MariaDB):
		s.word()
	default:
		s.take(otherToken, s.pos+1)
	}
}

// take adds the token between pos and end.
func (s *scanner) take(kind tokenKind, end int) {
	s.add(token{kind, s.sql[s.pos:end]}, s.pos, end)
}

// add adds a token, and continues after it.
func (s *scanner) add(t token, start, end int) {
	if s.start < 0 {
		s.start = start
	}
	s.pos = end
	s.end = end
	s.executable = s.executable || s.inExec
	s.findReturning(t)
	if s.d == schema.PostgreSQL {
		s.findCall(t)
	}
	s.access = max(s.access, accessOfToken(s.words, s.beforePrevious, s.previous, t))
	s.beforePrevious = s.previous
	s.previous = t

	if len(s.tokens) < maxTokens {
		s.tokens = append(s.tokens, t)
	}
	if t.kind <= quotedToken && len(s.words) < 4 {
		s.words = append(s.words, strings.ToUpper(t.text))
	}
	if s.d == schema.SQLite {
		s.trigger.token(t)
	}
}

// finish ends the current statement, if there is one.
func (s *scanner) finish() {
	if s.start >= 0 {
		k, savepoint := classify(s.d, s.tokens)
		s.out = append(s.out, Statement{
			Text: s.sql[s.start:s.end], Words: s.words, Kind: k, Savepoint: savepoint,
			Returning: s.returning, Params: s.params, Calls: s.calls, Executable: s.executable, Unterminated: s.unterminated,
			end: s.end, access: max(s.access, accessOfStart(s.d, k, s.words)),
		})
	}
	s.start = -1
	s.tokens = nil
	s.words = nil
	s.executable = false
	s.unterminated = false
	s.trigger = trigger{}
	s.depth = 0
	s.returning = false
	s.params = 0
	s.previous = token{}
	s.beforePrevious = token{}
	s.access = Reads
	s.calls = nil
}

// findCall notes the name before a parenthesis, as PostgreSQL's catalog spells it.
func (s *scanner) findCall(t token) {
	if name := s.previous.text; t == (token{otherToken, "("}) && s.previous.kind <= quotedToken && name != "" {
		if s.previous.kind == wordToken {
			name = strings.ToLower(name)
		}
		if !slices.Contains(s.calls, name) {
			s.calls = append(s.calls, name)
		}
	}
}

// findReturning looks for RETURNING outside of parentheses.
func (s *scanner) findReturning(t token) {
	switch {
	case t.kind == otherToken && t.text == "(":
		s.depth++
	case t.kind == otherToken && t.text == ")":
		s.depth--
	case t.kind == wordToken && s.depth == 0 && strings.EqualFold(t.text, "RETURNING"):
		s.returning = true
	}
}

// comment skips /* … */. Only PostgreSQL has nested comments. MariaDB executes a
// comment that begins with /*! or /*M!, so that its tokens are read.
func (s *scanner) comment() {
	rest := s.sql[s.pos:]
	if s.d == schema.MariaDB && s.r.executable {
		for _, mark := range []string{"/*!", "/*M!"} {
			if strings.HasPrefix(rest, mark) {
				s.pos += len(mark)
				for s.pos < len(s.sql) && isDigit(s.sql[s.pos]) {
					s.pos++
				}
				s.inExec = true
				return
			}
		}
	}
	depth := 0
	for s.pos < len(s.sql) {
		switch rest := s.sql[s.pos:]; {
		case strings.HasPrefix(rest, "/*") && (depth == 0 || s.d == schema.PostgreSQL):
			depth++
			s.pos += 2
		case strings.HasPrefix(rest, "*/"):
			depth--
			s.pos += 2
			if depth == 0 {
				return
			}
		default:
			s.pos++
		}
	}
	s.unterminated = true
}

// lineComment reports whether rest begins with a comment that ends with the line:
// "--", and on MariaDB "#". On MariaDB, a space or control character must follow
// "--".
func (s *scanner) lineComment(rest string) bool {
	if s.d == schema.MariaDB {
		return rest[0] == '#' || (strings.HasPrefix(rest, "--") && (len(rest) == 2 || rest[2] <= ' '))
	}
	return strings.HasPrefix(rest, "--")
}

func (s *scanner) skipLine() {
	ends := "\n"
	if s.d == schema.PostgreSQL {
		ends = "\r\n"
	}
	if i := strings.IndexAny(s.sql[s.pos:], ends); i >= 0 {
		s.pos += i + 1
	} else {
		s.pos = len(s.sql)
	}
}

// quoted adds a string or identifier in quotes. A doubled quote stands for one
// quote. opening is the length of the first quote and a prefix before it.
// backslash tells that a backslash escapes.
func (s *scanner) quoted(start, opening int, q byte, backslash bool, kind tokenKind) {
	i := start + opening
	for i < len(s.sql) {
		switch c := s.sql[i]; {
		case c == '\\' && backslash:
			i += 2
		case c == q && i+1 < len(s.sql) && s.sql[i+1] == q:
			i += 2
		case c == q:
			text := strings.ReplaceAll(s.sql[start+opening:i], string([]byte{q, q}), string([]byte{q}))
			s.add(token{kind, text}, start, i+1)
			return
		default:
			i++
		}
	}
	s.takeRest(start, kind)
}

// bracketed adds SQLite's [identifier].
func (s *scanner) bracketed() {
	if i := strings.IndexByte(s.sql[s.pos:], ']'); i >= 0 {
		s.add(token{quotedToken, s.sql[s.pos+1 : s.pos+i]}, s.pos, s.pos+i+1)
		return
	}
	s.takeRest(s.pos, quotedToken)
}

// dollar adds PostgreSQL's $tag$ … $tag$, or a parameter such as $1.
func (s *scanner) dollar() {
	i := s.pos + 1
	for i < len(s.sql) && isWordPart(s.sql[i]) && s.sql[i] != '$' && (i > s.pos+1 || !isDigit(s.sql[i])) {
		i++
	}
	if i >= len(s.sql) || s.sql[i] != '$' {
		s.take(otherToken, s.pos+1)
		end := s.pos
		for end < len(s.sql) && isDigit(s.sql[end]) {
			end++
		}
		if n, err := strconv.Atoi(s.sql[s.pos:end]); err == nil { // the server refuses a number that is too large
			s.params = max(s.params, n)
		}
		return
	}
	tag := s.sql[s.pos : i+1]
	body := s.sql[i+1:]
	if end := strings.Index(body, tag); end >= 0 {
		s.add(token{stringToken, body[:end]}, s.pos, i+1+end+len(tag))
		return
	}
	s.takeRest(s.pos, stringToken)
}

// takeRest adds the rest of the text, because a quote has no end.
func (s *scanner) takeRest(start int, kind tokenKind) {
	s.unterminated = true
	s.add(token{kind, s.sql[start:]}, start, len(s.sql))
}

// word adds a word, or PostgreSQL's E'…', where a backslash escapes.
func (s *scanner) word() {
	end := s.wordEnd()
	if s.d == schema.PostgreSQL && end == s.pos+1 && (s.sql[s.pos] == 'e' || s.sql[s.pos] == 'E') &&
		end < len(s.sql) && s.sql[end] == '\'' {
		s.quoted(s.pos, 2, '\'', true, stringToken)
		return
	}
	s.take(wordToken, end)
}

// wordEnd returns where the letters and digits end that begin at pos.
func (s *scanner) wordEnd() int {
	i := s.pos + 1
	for i < len(s.sql) && isWordPart(s.sql[i]) {
		i++
	}
	return i
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isWordStart(c byte) bool {
	return c == '_' || c >= 0x80 || ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
}

func isWordPart(c byte) bool { return isWordStart(c) || isDigit(c) || c == '$' }
