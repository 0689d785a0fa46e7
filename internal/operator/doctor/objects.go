package doctor

import (
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/store/schema"
)

// The check "objects" looks for things of the service that a restore has left out. It can't see
// the SQL of handlers, so it follows the database's own references.
const (
	checkObjects = "objects"
	restoreIt    = "restore it from a backup, or run the migration that creates it"
)

// lacks adds that an object, such as "trigger audit", needs another one.
func (e *examination) lacks(level Level, mend, who, kind, name string) {
	e.add(checkObjects, level, mend, "%s needs the %s %s, which doesn't exist", who, kind, name)
}

// names returns the first column of a query in lower case.
func (e *examination) names(query string) map[string]bool {
	all := map[string]bool{}
	for _, row := range e.list(checkObjects, query) {
		all[strings.ToLower(row[0])] = true
	}
	return all
}

// references are the names in the code of a trigger or routine, in lower case. The patterns
// rather miss a name than take a wrong one.
type references struct {
	tables     []string // that it changes
	read       []string // tables that it selects from
	procedures []string
	functions  []string // also built-in ones, and keywords before a parenthesis
}

const (
	comments      = `--.*|(?s:/\*.*?\*/)`
	qualifiedName = `(?:(\w+)\.)?([a-z_]\w*)`
)

var (
	notCode = map[schema.Dialect]*regexp.Regexp{
		schema.PostgreSQL: regexp.MustCompile(comments + `|(?s:\be'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|\$\w*\$.*\$\w*\$)`),
		schema.MariaDB:    regexp.MustCompile(comments + `|#.*|(?s:'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*")|` + "`[^`]*`"),
		schema.SQLite:     regexp.MustCompile(comments + `|'[^']*'|"[^"]*"|\[[^]]*]|` + "`[^`]*`"),
	}
	plainQuoted  = regexp.MustCompile("^[\"`]\\w+[\"`]$")
	changedTable = regexp.MustCompile(`\b(?:insert\s+into|delete\s+from(?:\s+only)?)\s+` + qualifiedName + `[\s(;]`)
	updatedTable = regexp.MustCompile(`\bupdate\s+` + qualifiedName + `\s+set\b`)
	readTable    = regexp.MustCompile(`\b(?:from|join)\s+` + qualifiedName + `(?:[\s,)]|$)`)
	calledByCall = regexp.MustCompile(`\bcall\s+` + qualifiedName + `\s*(?:[(;]|$)`)
	calledInline = regexp.MustCompile(`(?:[-+*/=<>|,(]|\b(?:select|perform|return|if|and|or|not|where|when)\s)\s*` + qualifiedName + `\(`)
	// These declare names that no catalog has.
	commonTable = regexp.MustCompile(`\w+\([\w\s,]*\)\s*as\s*(?:\(|not\b|materialized\b)`)
	ownTables   = regexp.MustCompile(`\bcreate\s+(?:\w+\s+){0,3}table\b|\busing\b`)
	otherFrom   = regexp.MustCompile(`\bwith\b|\bdistinct\s+from\b`)
)

// referencesIn leaves out the names of other schemas than home.
func referencesIn(d schema.Dialect, home, code string) (r references) {
	code = notCode[d].ReplaceAllStringFunc(strings.ToLower(code), func(s string) string {
		if plainQuoted.MatchString(s) {
			return s[1 : len(s)-1]
		}
		return " ? "
	})
	code = commonTable.ReplaceAllString(code, "(")
	code = strings.ReplaceAll(code, "(", "((") // one ends a call, the other precedes its argument
	find := func(patterns ...*regexp.Regexp) (names []string) {
		for _, p := range patterns {
			for _, m := range p.FindAllStringSubmatch(code, -1) {
				if (m[1] == "" || strings.EqualFold(m[1], home)) && m[2] != "only" && !slices.Contains(names, m[2]) {
					names = append(names, m[2])
				}
			}
		}
		return names
	}
	if !ownTables.MatchString(code) {
		r.tables = find(changedTable, updatedTable)
	}
	if !otherFrom.MatchString(code) {
		r.read = find(readTable)
	}
	r.procedures, r.functions = find(calledByCall), find(calledInline)
	return r
}

// missing returns the names that are not in have. It returns none if have is empty, because its
// query has failed.
func missing(names []string, have map[string]bool) []string {
	return slices.DeleteFunc(names, func(name string) bool { return len(have) == 0 || have[name] })
}

// compile returns the error of a query that is prepared, and not executed.
func (e *examination) compile(query string) error {
	stmt, err := e.SQL.PrepareContext(e.ctx, query)
	if err != nil {
		return err
	}
	defer stmt.Close()
	return nil
}
