package sqlscan

import (
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/run/writeback"
	"github.com/yekbar-go/yekbar/store/schema"
)

// An object has the tables, views and routines of one name. Most have nothing but keys.
type object struct {
	keys       map[string][][]string // for each table of this name, the columns of its unique keys
	parent     string                // the table of which it is a partition or an heir
	unlockable bool                  // a locking clause could hide rows, or be refused
	temporary  bool                  // the connection has a temporary table of this name
	generated  []string              // the columns that the server changes by itself
	triggers   []tableTrigger

	views []string // their queries

	routines    []routine
	isAggregate bool
	returnsSet  bool
}

// isTemporary reports whether the name stands for nothing but a temporary table.
func (o *object) isTemporary() bool { return o.temporary && len(o.keys) == 0 && len(o.views) == 0 }

// hasInKeys reports whether each of these columns is a part of a unique key.
func (o *object) hasInKeys(columns []string) bool {
	var inKeys []string
	for _, keys := range o.keys {
		inKeys = append(inKeys, slices.Concat(keys...)...)
	}
	return !slices.ContainsFunc(columns, func(column string) bool { return !slices.Contains(inKeys, column) })
}

// A routine is a function, a procedure or a prepared statement.
type routine struct {
	source  string
	foreign bool // it is not written in SQL or a dialect of it
}

// A tableTrigger is code that a change of a table runs. Rules, cascades, and the functions of defaults
// and checks count too.
type tableTrigger struct {
	verb     verb
	columns  []string // of UPDATE OF; nil: all
	source   string
	deferred bool
}

func (t *tableTrigger) firesAt(v verb, assigns []string) bool {
	if t.verb != v && (v != upserts || t.verb == deletes) {
		return false
	}
	isWatched := func(column string) bool { return column == writeback.Any || slices.Contains(t.columns, column) }
	return t.verb != updates || t.columns == nil || slices.ContainsFunc(assigns, isWatched)
}

// These sources stand for code that the role may not read.
const (
	anyRead   = `SELECT 1 FROM ` + unknownPart
	anyChange = anyRead + `; REPLACE INTO ` + unknownPart
)

// keyOf returns the key of a name's object. Only MariaDB's catalog must be told where to look. On
// PostgreSQL, an object stands for all schemas, because each transaction may have another search path.
func keyOf(d schema.Dialect, name objectName) objectName {
	if d != schema.MariaDB {
		return objectName{name: name.name}
	}
	return name
}

// objectsOf returns an object for each of the names, from the rows of objectsQuery. A row has a kind,
// a schema, a name, a text and a list.
func objectsOf(d schema.Dialect, names []objectName, rows [][]string) map[objectName]*object {
	objects := make(map[objectName]*object, len(names))
	for _, name := range names {
		objects[name] = new(object)
	}

	for _, row := range rows {
		kind, text := row[0], row[3]
		var list []string
		if row[4] != "" {
			list = strings.Split(fold(d, row[4]), ",")
		}
		name := objectName{schema: fold(d, row[1]), name: fold(d, row[2]), isRoutine: kind == "routine"}
		if o := objects[keyOf(d, name)]; o != nil {
			o.add(kind, text, list)
		}
	}
	return objects
}

func (o *object) add(kind, text string, list []string) {
	switch kind {
	case "table", "key":
		if o.keys == nil {
			o.keys = map[string][][]string{}
		}
		keys := o.keys[text]
		if list != nil {
			keys = append(keys, list)
		}
		o.keys[text] = keys

	case "temporary":
		o.temporary = true
	case "parent":
		o.parent = text
	case "unlockable":
		o.unlockable = true
	case "generated":
		o.generated = append(o.generated, list...)
	case "view":
		o.views = append(o.views, text)
	case "routine", "foreign routine":
		o.routines = append(o.routines, routine{source: text, foreign: kind != "routine"})
	case "aggregate":
		o.isAggregate = true
	case "set":
		o.returnsSet = true

	default: // "insert", "deferred update" and the like
		event, deferred := strings.CutPrefix(kind, "deferred ")
		v := map[string]verb{"insert": inserts, "update": updates, "delete": deletes}[event]
		o.triggers = append(o.triggers, tableTrigger{verb: v, columns: list, source: text, deferred: deferred})
	}
}
