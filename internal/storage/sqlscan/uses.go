package sqlscan

import (
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/run/writeback"
	"github.com/yekbar-go/yekbar/store/schema"
)

// This file follows the names in a text through views, routines, partitions and triggers. It does no
// I/O: it notes the names that its objects lack, and a Catalog then asks for them.

// A text is what one text of a handler does. It is never changed, because transactions share it.
type text struct {
	uses     []writeback.Use
	hasNames bool // of tables or routines

	// These fields are for a text whose only Use takes a lock.
	end     int      // where its statement ends; a comment or a semicolon may follow
	aliases []string // for each Read, the name of its table in the statement
}

// withLock returns the text sql with a clause that locks the rows of these tables.
func (t *text) withLock(d schema.Dialect, sql string, tables []string) string {
	clause := " FOR UPDATE"
	if d == schema.PostgreSQL {
		var aliases []string
		for i, r := range t.uses[0].Reads {
			if r.Lockable && slices.Contains(tables, r.Table) {
				aliases = append(aliases, `"`+strings.ReplaceAll(t.aliases[i], `"`, `""`)+`"`)
			}
		}

		// This is the lock that an UPDATE takes. Unlike FOR UPDATE, it lets foreign keys be checked.
		clause = " FOR NO KEY UPDATE OF " + strings.Join(aliases, ", ")
	}
	return sql[:t.end] + clause + sql[t.end:]
}

// A resolver finds the uses of one text.
type resolver struct {
	dialect schema.Dialect
	known   map[objectName]*object // nil: there is no catalog
	missing []objectName

	bySource map[string][]writeback.Use // also has the sources that are being read, so that recursion ends
	assigns  []string                   // the columns that triggers assign
}

// maxUses bounds the uses of one routine. The further ones count as unseen.
const maxUses = 1000

// resolve returns what a text does. The result is complete only if no name is missing.
func resolve(d schema.Dialect, known map[objectName]*object, sql string) (t *text, missing []objectName) {
	r := resolver{dialect: d, known: known, bySource: map[string][]writeback.Use{}}
	t = new(text)

	statements := slices.DeleteFunc(allTokens(d, sql), func(ts tokenList) bool { return len(ts) == 0 })
	for _, ts := range statements {
		s := findShape(d, ts, false)
		t.hasNames = t.hasNames || len(s.reads)+len(s.changes)+len(s.calls) > 0
		uses := r.statement(s, ts, false)
		if len(statements) == 1 && len(uses) == 1 {
			r.offerLock(t, &uses[0], s, ts, sql)
		}
		t.uses = append(t.uses, uses...)
	}

	statement := outline(d, sql)
	for i := range t.uses {
		t.uses[i].Statement = statement
	}
	return t, r.missing
}

// object returns what the catalog has under a name.
func (r *resolver) object(name objectName) *object {
	name = keyOf(r.dialect, name)
	if o := r.known[name]; o != nil {
		return o
	}
	if r.known != nil && name.name != writeback.Any && !slices.Contains(r.missing, name) {
		r.missing = append(r.missing, name)
	}
	return new(object)
}

// root returns the table that a partition belongs to. For other tables it returns their own name.
func (r *resolver) root(name objectName) string {
	// Tables of several schemas share their names, so the parents may form a circle.
	for passed := []string{}; !slices.Contains(passed, name.name); {
		passed = append(passed, name.name)
		if parent := r.object(name).parent; parent != "" {
			name.name = parent
		}
	}
	return name.name
}

// statement returns the uses of the routines that a statement calls, its own, and those of its triggers.
func (r *resolver) statement(s *shape, ts tokenList, inCode bool) []writeback.Use {
	own := writeback.Use{Locks: s.locks, HidesConflict: s.hidesConflict, Assigns: s.assigns, Temporary: s.creates}

	called := r.calls(s, ts, inCode)
	for i := range s.reads {
		called = append(called, r.read(&own, s, &s.reads[i], inCode)...)
	}

	var triggered []writeback.Use
	for _, c := range s.changes {
		triggered = append(triggered, r.change(&own, c)...)
	}

	// A routine may run after the statement has taken its lock, and then see newer rows.
	if own.Locks && len(called) > 0 {
		called = slices.Insert(called, 0, writeback.Use{Locks: true})
	}
	if own.Locks || len(own.Reads) > 0 || own.Writes() || len(own.Temporary) > 0 {
		called = append(called, own)
	}
	return append(called, triggered...)
}

// calls returns the uses of the code that a statement runs. It also notes the catalog's aggregates in s.
func (r *resolver) calls(s *shape, ts tokenList, inCode bool) (uses []writeback.Use) {
	for _, name := range s.calls {
		o := r.object(name)
		s.sums = s.sums || o.isAggregate
		for _, routine := range o.routines {
			uses = append(uses, r.routine(routine)...)
		}
	}

	switch first := ts.word(0); {
	case first == "do" && r.dialect == schema.PostgreSQL:
		for _, t := range ts {
			if t.kind == stringToken {
				uses = append(uses, r.routine(routine{source: t.text})...)
			}
		}
	case first == "call" && r.known == nil:
		uses = append(uses, r.routine(routine{source: anyChange})...)
	case first == "execute" && r.dialect == schema.MariaDB && !inCode:
		uses = append(uses, r.built(ts.builtText(false))...)
	}
	return uses
}

// read adds a table, or the tables of a view, to own. It returns the uses of the view's routines.
func (r *resolver) read(own *writeback.Use, s *shape, ref *tableRef, inCode bool) (called []writeback.Use) {
	o := r.object(ref.objectName)
	if o.isTemporary() {
		own.Temporary = append(own.Temporary, ref.name)
	}
	if len(o.keys) > 0 || len(o.views) == 0 {
		byKey, oneRow := r.findsByKey(ref, inCode)
		own.Reads = append(own.Reads, writeback.Read{Table: r.root(ref.objectName), Locked: ref.locked, ByKey: byKey, Sum: s.sums && !oneRow})
	}

	for _, definition := range o.views {
		uses := r.routine(routine{source: definition})
		if len(uses) == 0 {
			continue
		}

		// The view's own query comes after its routines, and is a part of the statement.
		query := uses[len(uses)-1]
		if query.Writes() || query.Unseen {
			called = append(called, uses...)
			continue
		}
		called = append(called, uses[:len(uses)-1]...)
		own.Locks = own.Locks || query.Locks
		for _, read := range query.Reads {
			read.Locked = read.Locked || ref.locked
			read.Sum = read.Sum || s.sums
			own.Reads = append(own.Reads, read)
		}
	}
	return called
}

// findsByKey is tableRef.findsByKey for all tables of a name. Each of them must have the key.
func (r *resolver) findsByKey(ref *tableRef, inCode bool) (byKey, oneRow bool) {
	tables := r.object(ref.objectName).keys
	byKey = len(tables) > 0
	oneRow = byKey

	fixed := ref.query.where.fixedColumns(r.dialect, inCode)
	for _, keys := range tables {
		hasKey, hasOneRow := ref.findsByKey(fixed, keys)
		byKey = byKey && hasKey
		oneRow = oneRow && hasOneRow
	}
	return byKey, oneRow
}

// change adds a table, or the tables of a view, to own. It returns the uses of their triggers.
func (r *resolver) change(own *writeback.Use, c change) (triggered []writeback.Use) {
	// The loop adds the tables of views, which may be views again.
	targets := []objectName{c.objectName}
	for i := 0; i < len(targets); i++ {
		o := r.object(targets[i])
		for _, definition := range o.views {
			for _, ref := range findShape(r.dialect, allTokens(r.dialect, definition)[0], false).reads {
				if !slices.Contains(targets, ref.objectName) {
					targets = append(targets, ref.objectName)
				}
			}
		}

		// A view may rename columns, and REPLACE assigns all.
		changesRows := c.verb == updates || c.verb == upserts
		if changesRows && (len(o.views) > 0 || len(own.Assigns) == 0) {
			own.Assigns = append(own.Assigns, writeback.Any)
		}

		if o.isTemporary() {
			own.Temporary = append(own.Temporary, targets[i].name)
		}
		addChange(own, r.root(targets[i]), c.verb)
		for _, t := range o.triggers {
			if t.firesAt(c.verb, own.Assigns) {
				triggered = append(triggered, r.trigger(t)...)
			}
		}
		if changesRows {
			own.Assigns = slices.Concat(own.Assigns, o.generated, r.assigns)
		}
	}
	return triggered
}

func addChange(u *writeback.Use, table string, v verb) {
	if v == inserts || v == upserts {
		u.Inserts = append(u.Inserts, table)
	}
	if v != inserts {
		u.Updates = append(u.Updates, table)
	}
	if v == deletes {
		u.Deletes = append(u.Deletes, table)
	}
}

func (r *resolver) trigger(t tableTrigger) []writeback.Use {
	uses := slices.Clone(r.routine(routine{source: t.source}))
	for i := range uses {
		uses[i].AtCommit = uses[i].AtCommit || t.deferred
	}
	return uses
}

// routine returns the uses of a routine's statements. Don't change them.
func (r *resolver) routine(code routine) []writeback.Use {
	if uses, known := r.bySource[code.source]; known {
		return uses
	}
	r.bySource[code.source] = nil

	statements := routineStatements(r.dialect, code.source)
	hasWord := func(words ...string) bool {
		return slices.ContainsFunc(statements, func(ts tokenList) bool { return ts.hasWord(words...) })
	}
	executes := code.foreign || hasWord("execute")

	var uses []writeback.Use
	understood := false
	for _, ts := range statements {
		if !code.foreign {
			uses = append(uses, r.statement(findShape(r.dialect, ts, true), ts, true)...)
			r.assigns = append(r.assigns, ts.columnsOfNew(r.dialect)...)
		}
		if executes {
			built := r.routine(routine{source: ts.builtText(code.foreign)})
			understood = understood || len(built) > 0
			uses = append(uses, built...)
		}
	}

	// In a loop, or with a cursor, a read that stands before the lock may run after it.
	if slices.ContainsFunc(uses, func(u writeback.Use) bool { return u.Locks }) && hasWord("loop", "while", "repeat", "cursor") {
		uses = slices.Concat(uses, uses)
	}
	if code.foreign || (executes && !understood) || len(uses) > maxUses {
		uses = slices.Insert(uses[:min(len(uses), maxUses)], 0, writeback.Use{Unseen: true})
	}

	r.bySource[code.source] = uses
	return uses
}

// built returns the uses of a text that the handler lets the server execute.
func (r *resolver) built(source string) []writeback.Use {
	if uses := r.routine(routine{source: source}); len(uses) > 0 {
		return uses
	}
	return []writeback.Use{{Unseen: true}}
}

// offerLock notes whether the store can add a locking clause to a text. own is the Use of its only
// statement, which runs no other code.
func (r *resolver) offerLock(t *text, own *writeback.Use, s *shape, ts tokenList, sql string) {
	if len(s.reads) == 0 || !ts.takesClause(r.dialect) {
		return
	}
	scanned := Statements(r.dialect, sql)
	isView := func(ref tableRef) bool { return len(r.object(ref.objectName).views) > 0 }
	if len(scanned) != 1 || scanned[0].Executable || scanned[0].Unterminated || slices.ContainsFunc(s.reads, isView) {
		return
	}

	own.TakesLock = true
	t.end = scanned[0].end

	// Without views, each table of the text has one Read.
	returnsSet := func(name objectName) bool { return r.object(name).returnsSet }
	keepsRows := !s.sums && !slices.ContainsFunc(s.calls, returnsSet)
	sorts := ts.sorts(r.dialect)
	for i := range s.reads {
		ref := &s.reads[i]
		o := r.object(ref.objectName)
		read := &own.Reads[i]
		read.Lockable = keepsRows && !o.unlockable && s.isLockable(ref, ts)
		if _, oneRow := r.findsByKey(ref, false); !oneRow || len(s.reads) > 1 {
			read.Sorts = sorts
			read.SortsByKey = o.hasInKeys(sorts)
		}
		t.aliases = append(t.aliases, ref.alias)
	}
}
