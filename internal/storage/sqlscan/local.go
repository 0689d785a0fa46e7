package sqlscan

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar/store/schema"
)

// A Local is a setting or a temporary table of PostgreSQL that COMMIT ends, or a function
// that may make one. The zero value is a setting whose name the server computes.
type Local struct {
	Setting  string // its name, for current_setting
	Table    string // its name in SQL, in the schema pg_temp
	Drop     bool   // COMMIT drops the table; else it deletes the rows
	Function string // its name in the catalog; give its source to Locals
}

// Locals returns what a text for PostgreSQL sets or creates until COMMIT, in its order.
// args are the values of $1, $2 and so on. It returns a function only if calling it is all
// that a statement does, because reading a source costs a round trip.
func Locals(sql string, args []any) (locals []Local) {
	lower := strings.ToLower(sql)
	if !slices.ContainsFunc([]string{"local", "set_config", "commit", "select", "call"}, func(word string) bool { return strings.Contains(lower, word) }) {
		return nil // most changes, also long ones, need no tokens
	}
	for _, ts := range allTokens(schema.PostgreSQL, sql) {
		locals = append(locals, ts.code()...)
		for i := range ts {
			if rest, ok := ts[i:].cut("set_config", "("); ok {
				locals = append(locals, rest.setConfig(args)...)
			}
			if i > 0 && !slices.Contains(beforeStatement, ts[i-1]) {
				continue
			}
			if rest, ok := ts[i:].cut("set", "local"); ok {
				locals = append(locals, rest.settings()...)
			} else if l, ok := ts[i:].table(); ok {
				locals = append(locals, l)
			}
		}
	}
	return locals
}

// In PL/pgSQL, a statement may follow these words without a semicolon.
var beforeStatement = []token{{wordToken, "begin"}, {wordToken, "then"}, {wordToken, "else"}, {wordToken, "loop"}}

// code reads DO, CALL f(…) and SELECT f(…).
func (ts tokenList) code() (locals []Local) {
	if _, ok := ts.cut("do"); ok {
		for _, t := range ts {
			if t.kind == stringToken {
				locals = append(locals, Locals(t.text, nil)...)
			}
		}
		return locals
	}
	rest, ok := ts.cut("select")
	if !ok {
		rest, ok = ts.cut("call")
	}
	name := rest.name()
	if !ok || len(name) == 0 || slices.Contains(ts, token{wordToken, "from"}) {
		return nil
	}
	last := name[len(name)-1]
	if _, calls := rest[2*len(name)-1:].cut("("); calls && last != "set_config" {
		return []Local{{Function: last}}
	}
	return nil
}

// settings reads what follows SET LOCAL.
func (ts tokenList) settings() []Local {
	name := strings.Join(ts.name(), ".")
	switch name {
	case "", "transaction": // RELEASE ends READ ONLY, and a savepoint can't change the other modes
		return nil
	case "session": // SESSION AUTHORIZATION also changes the role
		return []Local{{Setting: "role"}, {Setting: "session_authorization"}}
	}
	return []Local{{Setting: cmp.Or(settingOfKeyword[name], name)}}
}

var settingOfKeyword = map[string]string{"time": "timezone", "schema": "search_path", "names": "client_encoding", "xml": "xmloption"}

// setConfig reads what follows "set_config(".
func (ts tokenList) setConfig(args []any) []Local {
	arguments := ts.arguments()
	if len(arguments) != 3 {
		return nil
	}
	switch local := arguments[2].value(args).(type) {
	case bool:
		if !local {
			return nil
		}
	case string:
		if slices.Contains([]string{"f", "false", "n", "no", "off", "0"}, strings.ToLower(local)) {
			return nil
		}
	}
	name, _ := arguments[0].value(args).(string)
	return []Local{{Setting: name}}
}

// arguments splits the arguments of a call, up to its closing parenthesis.
func (ts tokenList) arguments() (arguments []tokenList) {
	depth, start := 0, 0
	for i, t := range ts {
		switch {
		case t.kind != otherToken:
		case depth == 0 && t.text == ")":
			return append(arguments, ts[start:i])
		case depth == 0 && t.text == ",":
			arguments, start = append(arguments, ts[start:i]), i+1
		case t.text == "(", t.text == "[":
			depth++
		case t.text == ")", t.text == "]":
			depth--
		}
	}
	return nil
}

// value returns the value of a string, a parameter or false, also with a cast. For other
// expressions it returns nil.
func (ts tokenList) value(args []any) any {
	if n := len(ts); n > 3 {
		if _, cast := ts[n-3:].cut(":", ":"); cast {
			ts = ts[:n-3]
		}
	}
	if number, ok := ts.cut("$"); ok && len(number) == 1 {
		if n, err := strconv.Atoi(number[0].text); err == nil && 1 <= n && n <= len(args) {
			return args[n-1]
		}
	}
	if len(ts) == 1 && (ts[0].kind == stringToken || ts[0] == token{wordToken, "false"}) {
		return ts[0].text
	}
	return nil
}

// table reads CREATE … TABLE … ON COMMIT.
func (ts tokenList) table() (l Local, ok bool) {
	at := slices.Index(ts[:min(4, len(ts))], token{wordToken, "table"})
	if _, creates := ts.cut("create"); !creates || at < 0 {
		return l, false
	}
	rest, _ := ts[at+1:].cut("if", "not", "exists")
	for i := range rest {
		_, l.Drop = rest[i:].cut("on", "commit", "drop")
		if _, deletes := rest[i:].cut("on", "commit", "delete"); l.Drop || deletes {
			name := rest.name()
			l.Table = `pg_temp."` + strings.ReplaceAll(name[len(name)-1], `"`, `""`) + `"`
			return l, true
		}
	}
	return l, false
}
