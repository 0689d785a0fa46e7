package sqlscan

import (
	"slices"

	"github.com/yekbar-go/yekbar/internal/run/writeback"
	"github.com/yekbar-go/yekbar/store/schema"
)

// This file reads the clauses of a SELECT: which rows it finds, and whether it can take a lock. Where
// it doesn't understand a clause, it gives the answer that leads to more protection.

// A fixedColumn is a column that a WHERE compares with given values.
type fixedColumn struct {
	table, name string // table is "" if the statement doesn't name it
	several     bool   // by IN or ANY
}

// fixedColumns returns the columns of the conditions that every row must meet. The tokens begin with
// a condition, and may go on after it. In a routine, a name alone may be a variable.
func (ts tokenList) fixedColumns(d schema.Dialect, inCode bool) (fixed []fixedColumn) {
	var conditions []tokenList
	start, end := 0, 0
	for i := range ts.outside {
		word := ts.word(i)
		if endsList(word) || word == "lock" || word == "then" {
			break
		}
		if word == "or" || word == "xor" || word == "case" || (d == schema.MariaDB && ts.isSign(i, "|")) {
			return nil
		}

		end = i + 1
		if word == "and" {
			conditions = append(conditions, ts[start:i])
			start = end
		}
	}

	for _, c := range append(conditions, ts[start:end]) {
		if c.isSign(0, "(") && len(c.outermost()) == 2 && c.word(1) != "select" {
			fixed = append(fixed, c[1:].fixedColumns(d, inCode)...)
		} else if column, ok := c.fixedColumn(d, inCode); ok {
			fixed = append(fixed, column)
		}
	}
	return fixed
}

// fixedColumn reads a condition such as id = $1, or s.id IN (?, ?).
func (ts tokenList) fixedColumn(d schema.Dialect, inCode bool) (c fixedColumn, ok bool) {
	if len(ts) == 0 || !ts[0].isName() {
		return c, false
	}
	parts := ts.name()
	c.name = fold(d, parts[len(parts)-1])
	if len(parts) > 1 {
		c.table = fold(d, parts[len(parts)-2])
	}

	rest := ts[2*len(parts)-1:]
	value, isEqual := rest.cut("=")
	if !isEqual {
		value, c.several = rest.cut("in")
	}
	if len(value) == 0 || (!isEqual && !c.several) || value.hasWord("select", "is") {
		return c, false
	}
	c.several = c.several || value.word(0) == "any"

	// Another column of the same row fixes nothing.
	isColumn := value[0].isName() && !value.isSign(1, "(") && !value.isSign(1, ".")
	return c, inCode || !isColumn
}

// findsByKey reports whether a query finds the rows of a table by one of these unique keys, and
// whether that is one row at most.
func (ref *tableRef) findsByKey(fixed []fixedColumn, keys [][]string) (byKey, oneRow bool) {
	hasKey := func(allowSeveral bool) bool {
		isOpen := func(name string) bool {
			return !slices.ContainsFunc(fixed, func(c fixedColumn) bool {
				isOwn := c.table == ref.alias || (c.table == "" && ref.query.sources == 1)
				return isOwn && c.name == name && (allowSeveral || !c.several)
			})
		}
		return slices.ContainsFunc(keys, func(key []string) bool { return !slices.ContainsFunc(key, isOpen) })
	}
	return hasKey(true), hasKey(false)
}

// takesClause reports whether a locking clause may follow the statement.
func (ts tokenList) takesClause(d schema.Dialect) bool {
	outer := ts.outermost()
	if ts.word(0) != "select" || outer.hasWord("union", "intersect", "except", "minus", "into", "procedure") {
		return false
	}

	// Only PostgreSQL takes a second clause, and only right after the first. NOWAIT and SKIP LOCKED
	// would then hold for a table that both clauses name.
	own := slices.IndexFunc(outer, func(t token) bool { return t == token{wordToken, "for"} || t == token{wordToken, "lock"} })
	if own < 0 {
		return true
	}
	clause := outer[own:]
	weakAndImpatient := clause.hasWord("share") && clause.hasWord("nowait", "skip")
	return d == schema.PostgreSQL && !clause.hasWord("limit", "offset", "fetch", "read") && !weakAndImpatient
}

// isLockable reports whether a locking clause would lock the rows of a table, and leave the result as
// it is. The statement must take the clause.
func (s *shape) isLockable(ref *tableRef, ts tokenList) bool {
	if ref.locked || ref.nullable || ref.query != s.main {
		return false
	}

	// Each row of the result must be one row of the table.
	outer := ts.outermost()
	for i := range outer {
		word := outer.word(i)
		isJoin := (word == "right" || word == "full") && !outer.isSign(i+1, "(")
		isDistinct := (word == "distinct" && outer.word(i+1) != "from") || word == "distinctrow"
		if isJoin || isDistinct || word == "group" || word == "having" || word == "over" {
			return false
		}
	}

	// After a wait for the lock, the server reads only the locked row again. Its partners in a join
	// may then be out of date. A join that locks already has that risk anyway.
	isAlone := len(s.reads) == 1 && s.main.sources == 1
	return isAlone || slices.ContainsFunc(s.reads, func(other tableRef) bool { return other.locked && other.query == s.main })
}

// sorts returns the columns of the statement's ORDER BY.
func (ts tokenList) sorts(d schema.Dialect) (columns []string) {
	start := len(ts)
	for i := range ts.outside {
		if ts.word(i) == "order" && ts.word(i+1) == "by" {
			start = i + 2
		}
	}

	for i := start; i < len(ts) && !endsList(ts.word(i)); i++ {
		name := fold(d, ts[i].text)
		isPosition := ts[i].kind == otherToken && isDigit(name[0]) && (i == start || ts.isSign(i-1, ","))
		isName := ts[i].kind <= quotedToken && !ts.isSign(i+1, ".")
		switch {
		case isPosition, isName && ts.renames(d, name):
			return []string{writeback.Any}
		case isName:
			columns = append(columns, name)
		}
	}
	return columns
}

// renames reports whether the list after SELECT gives this name to something else.
func (ts tokenList) renames(d schema.Dialect, name string) bool {
	outer := ts.outermost()
	for i := 2; i < len(outer) && outer.word(i) != "from"; i++ {
		isColumn := outer.isSign(i-1, ",") || outer.isSign(i-1, ".")
		keepsName := outer.word(i-1) == "as" && outer[i-2] == outer[i] && outer.isSign(i-3, ".")
		endsItem := outer.isSign(i+1, ",") || outer.word(i+1) == "from"
		if endsItem && !isColumn && !keepsName && fold(d, outer[i].text) == name {
			return true
		}
	}
	return false
}
