package sqlscan

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/yekbar-go/yekbar/internal/run/writeback"
	"github.com/yekbar-go/yekbar/store/schema"
)

// This file finds the tables that a statement reads and changes, and its locks. It goes by the
// keyword before a name. So it takes a view or the name of a WITH query for a table.

// usesOf returns a Use for each statement of a text. Don't change them: other callers may get the same.
func usesOf(d schema.Dialect, sql string) []writeback.Use {
	key := cacheKey{d, sql}
	if known, ok := usesCache.Load(key); ok {
		return known.([]writeback.Use)
	}

	var uses []writeback.Use
	for _, ts := range allTokens(d, sql) {
		if len(ts) > 0 {
			uses = append(uses, findTables(d, ts))
		}
	}
	if len(sql) <= maxCachedLength && usesCached.Add(1) <= maxCached {
		usesCache.Store(key, uses)
	}
	return uses
}

// usesCache is like the cache of Statements.
var (
	usesCache  sync.Map // cacheKey → []writeback.Use
	usesCached atomic.Int64
)

// A tableFinder reads the tokens of one statement.
type tableFinder struct {
	use       writeback.Use
	locksRows bool
	scope     tableScope
	outer     []tableScope // the scopes around the open parentheses
}

// A tableScope is the state of a tableFinder within one pair of parentheses.
type tableScope struct {
	isQuery  bool      // FROM names tables here, which it doesn't in EXTRACT(year FROM day)
	list     *[]string // gets the names of the list of tables that is being read; nil outside of a list
	nameNext bool      // a table's name comes next
}

func findTables(d schema.Dialect, ts tokenList) writeback.Use {
	var f tableFinder
	for i := 0; i < len(ts); i++ {
		if f.scope.nameNext && ts[i].isName() {
			i += f.takeName(ts[i:]) - 1
		} else if ts[i].kind == otherToken {
			f.sign(ts[i].text)
		} else if isLockFunction(ts.word(i)) && ts.isSign(i+1, "(") {
			f.use.Locks = true
		} else if !ts.isSign(i-1, ".") {
			f.keyword(ts, i)
		}
	}

	if f.locksRows {
		f.use.Locks = true
		f.use.LockedReads = f.use.Reads
		f.use.Reads = nil
	}
	if d == schema.PostgreSQL && ts.word(0) == "do" {
		f.use.Hidden = true
		f.use.Locks = slices.ContainsFunc(ts, func(t token) bool { return lockingSource.MatchString(t.text) })
	}
	return f.use
}

// takeName adds the name at the beginning of ts to the list, and returns the number of its tokens.
func (f *tableFinder) takeName(ts tokenList) int {
	f.scope.nameNext = false
	parts := ts.name()
	length := 2*len(parts) - 1

	// In FROM, a name before a parenthesis is a function. After INSERT, it is a table with its columns.
	isCall := f.scope.list == &f.use.Reads && ts.isSign(length, "(")
	name := strings.ToLower(parts[len(parts)-1])
	switch {
	case isCall:
		f.use.Locks = f.use.Locks || isLockFunction(name)
	case !slices.Contains(*f.scope.list, name):
		*f.scope.list = append(*f.scope.list, name)
	}
	return length
}

func (f *tableFinder) sign(text string) {
	switch text {
	case ",":
		f.scope.nameNext = f.scope.list != nil

	case "(":
		// Where a table is expected, the parenthesis has a join or a subquery.
		var inner tableScope
		if f.scope.nameNext {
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

// keyword reads the word ts[i].
func (f *tableFinder) keyword(ts tokenList, i int) {
	before := ts.word(i - 1)
	isCall := ts.isSign(i+1, "(")

	switch word := ts.word(i); word {
	case "select":
		f.scope = tableScope{isQuery: true}

	case "from":
		if f.scope.isQuery && before != "distinct" && !f.scope.nameNext {
			f.beginList(&f.use.Reads)
		}

	case "table": // TABLE stock is SELECT * FROM stock
		if i == 0 || ts.isSign(i-1, "(") {
			f.beginList(&f.use.Reads)
		}

	case "join", "straight_join":
		f.scope.nameNext = f.scope.list != nil

	case "using":
		// After a join, USING has a list of columns. DELETE and MERGE have further tables there.
		if f.scope.list == &f.use.Updates {
			f.beginList(&f.use.Reads)
			f.scope.nameNext = !isCall
		}

	case "insert", "replace", "merge", "delete":
		// INSERT and REPLACE are functions too, and all four may be names. SQLite has INSERT OR REPLACE.
		if !isCall && (ts.beginsStatement(i) || f.scope.nameNext) {
			f.beginChange(word)
		}

	case "update":
		f.update(ts, i)

	case "share":
		f.locksRows = f.locksRows || before == "for" || before == "key" || (before == "in" && ts.word(i+1) == "mode")

	case "lock":
		f.use.Locks = f.use.Locks || i == 0

	case "with": // it begins a subquery, unless it is a part of WITH TIME ZONE or the like
		if f.scope.nameNext {
			f.scope = tableScope{}
		}

	case "where", "group", "having", "window", "order", "limit", "offset", "fetch", "for",
		"union", "intersect", "except", "set", "values", "returning":
		f.scope.list = nil
		f.scope.nameNext = false
	}
}

// update reads the word UPDATE at ts[i], which has three meanings.
func (f *tableFinder) update(ts tokenList, i int) {
	before := ts.word(i - 1)
	switch {
	case before == "do", before == "key" && ts.word(i-2) == "duplicate":
		f.use.Updates = append(f.use.Updates, f.use.Inserts...)
		f.scope.list = nil
	case before == "for", before == "key":
		f.locksRows = true
	case ts.beginsStatement(i):
		f.beginChange("update")
	}
}

func (f *tableFinder) beginChange(verb string) {
	f.scope.isQuery = true
	if verb == "insert" {
		f.beginList(&f.use.Inserts)
	} else {
		f.beginList(&f.use.Updates)
	}
}

func (f *tableFinder) beginList(list *[]string) {
	f.scope.list = list
	f.scope.nameNext = true
}

func isLockFunction(name string) bool {
	return name == "get_lock" || (strings.HasPrefix(name, "pg_") && strings.Contains(name, "advisory") && !strings.Contains(name, "unlock"))
}

// notNames may stand where a table's name is expected. They begin a subquery, or come before the name.
var notNames = strings.Fields("select with values table from into only lateral or replace ignore low_priority high_priority delayed quick")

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

// beginsStatement reports whether a change can begin at index i: at the start, or in or after WITH.
func (ts tokenList) beginsStatement(i int) bool {
	return i == 0 || (ts.word(0) == "with" && (ts.isSign(i-1, "(") || ts.isSign(i-1, ")")))
}
