package sqlscan

import (
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/run/writeback"
	"github.com/yekbar-go/yekbar/store/schema"
)

// This file finds the tables that a statement names, and its locks. It goes by the keyword before a
// name. So it takes a view or the name of a WITH query for a table; uses.go looks behind those names.

// A shape is what the text of one statement shows.
type shape struct {
	reads   []tableRef
	changes []change
	calls   []objectName // all names before a parenthesis, so also some keywords
	assigns []string     // the columns after SET
	creates []string     // temporary tables

	locks         bool
	sums          bool // it has an aggregate or EXISTS
	hidesConflict bool

	main *query // of the first SELECT, or nil
}

// An objectName names a table or a routine, as the catalog spells it; see fold.
type objectName struct {
	schema, name string
	isRoutine    bool
}

// A tableRef is one mention of a table that is read.
type tableRef struct {
	objectName
	alias    string // its name in the statement
	query    *query
	nullable bool // an outer join may have no row of it
	locked   bool
}

// A query is one SELECT, or the part of a change that searches for rows.
type query struct {
	sources int       // how many tables, subqueries and functions it joins
	within  *query    // the query in whose FROM it stands, or nil
	where   tokenList // up to the end of the statement
}

type change struct {
	objectName
	verb verb
}

// A verb says what a statement does with the tables of a list.
type verb uint8

const (
	noList verb = iota
	reads
	inserts
	updates
	deletes
	upserts // updates or inserts, as REPLACE and MERGE do
)

// A tableFinder reads the tokens of one statement.
type tableFinder struct {
	shape
	dialect schema.Dialect
	ts      tokenList
	scope   tableScope
	outer   []tableScope // the scopes around the open parentheses
}

// A tableScope is the state of a tableFinder within one pair of parentheses.
type tableScope struct {
	query    *query // nil where FROM names no table, as in EXTRACT(year FROM day)
	list     verb   // of the list of tables that is being read
	nameNext bool   // a table's name comes next
	nullable bool   // a LEFT JOIN has come
	inSet    bool   // columns are assigned here
}

// findShape reads one statement. inCode says that it is a part of a routine, where an expression may
// have FROM without SELECT.
func findShape(d schema.Dialect, ts tokenList, inCode bool) *shape {
	f := tableFinder{dialect: d, ts: ts}
	if inCode {
		f.scope.query = new(query)
	}

	for i := 0; i < len(ts); i++ {
		switch {
		case f.scope.nameNext && ts[i].isName():
			i += f.takeName(i) - 1
		case ts[i].kind == otherToken:
			f.sign(i)
		case ts[i].kind <= quotedToken:
			f.name(i)
		}
	}
	return &f.shape
}

// nameAt returns the name with dots that begins at index i, and the number of its tokens.
func (f *tableFinder) nameAt(i int) (name objectName, length int) {
	parts := f.ts[i:].name()
	last := len(parts) - 1
	name.name = fold(f.dialect, parts[last])
	if last > 0 {
		name.schema = fold(f.dialect, parts[last-1])
	}
	return name, 2*len(parts) - 1
}

// takeName adds the name at index i to the list, and returns the number of its tokens.
func (f *tableFinder) takeName(i int) int {
	f.scope.nameNext = false
	f.scope.query.sources++
	name, length := f.nameAt(i)

	// In FROM, a name before a parenthesis is a function. After INSERT, it is a table with its columns.
	switch {
	case f.scope.list != reads:
		f.changes = append(f.changes, change{name, f.scope.list})
	case f.ts.isSign(i+length, "("):
		f.call(name)
	default:
		ref := tableRef{objectName: name, alias: name.name, query: f.scope.query, nullable: f.scope.nullable}
		at := i + length
		if f.ts.word(at) == "as" {
			at++
		}
		if at < len(f.ts) && f.ts[at].isName() && !endsList(f.ts.word(at)) && !slices.Contains(notAliases, f.ts.word(at)) {
			ref.alias = fold(f.dialect, f.ts[at].text)
		}
		f.reads = append(f.reads, ref)
	}
	return length
}

// name reads a word or a quoted name where no table is expected.
func (f *tableFinder) name(i int) {
	ts := f.ts
	if f.scope.inSet && (ts.isSign(i+1, "=") || ts.isSign(i-1, ",") || ts.word(i-1) == "set") {
		f.assigns = append(f.assigns, fold(f.dialect, ts[i].text))
	}
	if ts.isSign(i-1, ".") {
		return
	}

	// MariaDB's CALL and PostgreSQL's EXECUTE need no parenthesis.
	isStarted := i == 1 && (ts.word(0) == "call" || (ts.word(0) == "execute" && f.dialect == schema.PostgreSQL))
	if name, length := f.nameAt(i); isStarted || ts.isSign(i+length, "(") {
		f.call(name)
	}
	f.keyword(i)
}

func (f *tableFinder) call(name objectName) {
	name.isRoutine = true
	switch {
	case isLockFunction(name.name):
		f.locks = true
	case slices.Contains(aggregates, name.name):
		f.sums = true
	case !slices.Contains(notCalls, name.name) && !slices.Contains(f.calls, name):
		f.calls = append(f.calls, name)
	}
}

func (f *tableFinder) sign(i int) {
	switch f.ts[i].text {
	case ",":
		f.scope.nameNext = f.scope.list != noList

	case "(":
		if f.scope.inSet && (f.ts.word(i-1) == "set" || f.ts.isSign(i-1, ",")) { // SET (a, b) = …
			f.assigns = append(f.assigns, writeback.Any)
		}

		// Where a table is expected, the parenthesis has a join or a subquery.
		var inner tableScope
		if f.scope.nameNext {
			f.scope.query.sources++
			inner = f.scope
		}
		f.scope.nameNext = false
		f.outer = append(f.outer, f.scope)
		f.scope = inner

	case ")":
		if last := len(f.outer) - 1; last >= 0 {
			f.scope = f.outer[last]
			f.outer = f.outer[:last]
		}
	}
}

// keyword reads the word at index i.
func (f *tableFinder) keyword(i int) {
	ts := f.ts
	before := ts.word(i - 1)
	isCall := ts.isSign(i+1, "(")

	word := ts.word(i)
	if endsList(word) && (word != "into" || !f.scope.nameNext) {
		f.scope.list = noList
		f.scope.nameNext = false
		f.scope.inSet = word == "set"
	}

	switch word {
	case "select", "perform":
		if word == "select" || i == 0 {
			f.beginQuery()
		}

	case "from":
		f.from(before)

	case "where":
		if f.scope.query != nil {
			f.scope.query.where = ts[i+1:]
		}

	case "table": // TABLE stock is SELECT * FROM stock
		if i == 0 || ts.isSign(i-1, "(") {
			f.beginQuery()
			f.beginList(reads)
		} else if rest, _ := ts[i+1:].cut("if", "not", "exists"); (before == "temp" || before == "temporary") && len(rest) > 0 {
			name, _ := f.nameAt(len(ts) - len(rest))
			f.creates = append(f.creates, name.name)
		}

	case "join", "straight_join":
		f.scope.nameNext = f.scope.list != noList
		f.scope.nullable = f.scope.nullable || before == "left" || before == "outer"

	case "using":
		// After a join, USING has a list of columns. DELETE and MERGE have further tables there.
		if f.scope.list == deletes || f.scope.list == upserts {
			f.beginList(reads)
			f.scope.nameNext = !isCall
		}

	case "insert", "replace", "merge", "delete", "truncate":
		// Some of these are functions too, and all may be names. SQLite has INSERT OR REPLACE.
		if !isCall && (ts.beginsStatement(i) || f.scope.nameNext) {
			f.beginChange(verbs[word])
		}

	case "update":
		f.update(i)

	case "ignore", "conflict":
		f.hidesConflict = f.hidesConflict || f.scope.list == inserts || before == "on"

	case "share": // KEY SHARE holds back no UPDATE
		if before == "for" || (before == "in" && ts.word(i+1) == "mode") {
			f.lockRows(i)
		}

	case "lock":
		f.locks = f.locks || (i == 0 && len(ts) > 1 && ts[1].kind <= quotedToken)

	case "with": // it begins a subquery, unless it is a part of WITH TIME ZONE or the like
		if f.scope.nameNext {
			f.scope = tableScope{}
		}
	}
}

func (f *tableFinder) from(before string) {
	switch {
	case f.scope.query == nil, before == "distinct", f.scope.nameNext:
	case f.scope.list == deletes: // MariaDB's DELETE s FROM stock s
		f.scope.nameNext = true
	default:
		f.beginList(reads)
	}
}

// update reads the word UPDATE at index i, which has three meanings.
func (f *tableFinder) update(i int) {
	before := f.ts.word(i - 1)
	switch {
	case before == "do", before == "key" && f.ts.word(i-2) == "duplicate":
		for i, c := range f.changes {
			if c.verb == inserts {
				f.changes[i].verb = upserts
			}
		}
		f.hidesConflict = true
		f.scope.list = noList
		f.scope.inSet = true
	case before == "for", before == "key":
		f.lockRows(i)
	case f.ts.beginsStatement(i):
		f.beginChange(updates)
	}
}

// lockRows reads the locking clause whose last keyword is at index i. OF may follow.
func (f *tableFinder) lockRows(i int) {
	f.locks = true

	var only []string
	for more := f.ts.word(i+1) == "of"; more && i+2 < len(f.ts); more = f.ts.isSign(i+1, ",") {
		i += 2
		only = append(only, fold(f.dialect, f.ts[i].text))
	}

	// PostgreSQL also locks the rows of a subquery in FROM. Other subqueries need a clause of their own.
	for i, ref := range f.reads {
		isOwn := ref.query == f.scope.query && (only == nil || slices.Contains(only, ref.alias))
		isBelow := f.dialect == schema.PostgreSQL && only == nil && ref.query.isWithin(f.scope.query)
		f.reads[i].locked = ref.locked || isOwn || isBelow
	}
}

func (q *query) isWithin(outer *query) bool {
	return q.within != nil && (q.within == outer || q.within.isWithin(outer))
}

func (f *tableFinder) beginQuery() {
	q := new(query)
	if f.scope.nameNext {
		q.within = f.scope.query
	}
	if f.main == nil {
		f.main = q
	}
	f.scope = tableScope{query: q}
}

func (f *tableFinder) beginChange(v verb) {
	f.scope = tableScope{query: new(query)}
	f.beginList(v)
	f.hidesConflict = f.hidesConflict || v == upserts
}

func (f *tableFinder) beginList(v verb) {
	f.scope.list = v
	f.scope.nameNext = true
	f.scope.inSet = false
}

func isLockFunction(name string) bool {
	return name == "get_lock" || (strings.HasPrefix(name, "pg_") && strings.Contains(name, "advisory") && !strings.Contains(name, "unlock"))
}

// endsList reports whether a word ends a list of tables, or a WHERE.
func endsList(word string) bool {
	switch word {
	case "where", "group", "having", "window", "order", "limit", "offset", "fetch", "for",
		"union", "intersect", "except", "set", "values", "returning", "into", "loop":
		return true
	}
	return false
}

var (
	verbs = map[string]verb{"insert": inserts, "replace": upserts, "merge": upserts, "delete": deletes, "truncate": deletes}

	// notNames may stand where a table's name is expected. They begin a subquery, or come before the name.
	notNames = strings.Fields("select with values table from into only lateral or replace ignore low_priority high_priority delayed quick")

	// notAliases may follow a table's name.
	notAliases = strings.Fields("join straight_join inner left right full cross natural on using tablesample use force partition lock then")

	// aggregates has those that all databases, or MariaDB and MySQL, have built in. PostgreSQL's catalog
	// names its others.
	aggregates = strings.Fields(`exists count sum avg min max group_concat json_arrayagg json_objectagg
		bit_and bit_or bit_xor std stddev stddev_pop stddev_samp variance var_pop var_samp`)

	// notCalls are the most common keywords before a parenthesis. The catalog needn't be asked for them.
	notCalls = strings.Fields(`select from join on using where and or not in any all as values conflict set over filter
		cast coalesce nullif row_count found_rows last_insert_id`)
)
