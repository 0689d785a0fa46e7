package writeback

import (
	"slices"
	"strings"
	"testing"
)

// useOf returns the Use for a step such as "read a".
func useOf(step string) Use {
	verb, table, _ := strings.Cut(step, " ")
	tables := []string{table}
	u, known := map[string]Use{
		"find":   {Reads: []Read{{Table: table, ByKey: true, Lockable: true}}, TakesLock: true},
		"read":   {Reads: []Read{{Table: table, Lockable: true}}, TakesLock: true},
		"first":  {Reads: []Read{{Table: table, Lockable: true, Sorts: []string{"n"}}}, TakesLock: true},
		"oldest": {Reads: []Read{{Table: table, Lockable: true, Sorts: []string{"id"}, SortsByKey: true}}, TakesLock: true},
		"any":    {Updates: tables, Assigns: []string{Any}},
		"join":   {Reads: []Read{{Table: table}, {Table: "other"}}},
		"sum":    {Reads: []Read{{Table: table, Sum: true}}},
		"late":   {Reads: []Read{{Table: table, Sum: true}}, AtCommit: true},
		"lock":   {Reads: []Read{{Table: table, ByKey: true, Locked: true}}, Locks: true},
		"range":  {Reads: []Read{{Table: table, Locked: true}}, Locks: true},
		"beside": {Reads: []Read{{Table: table, Lockable: true}, {Table: "other", Locked: true}}, Locks: true, TakesLock: true},
		"update": {Updates: tables, Assigns: []string{"n"}},
		"mark":   {Updates: tables, Assigns: []string{"done"}},
		"delete": {Updates: tables, Deletes: tables},
		"insert": {Inserts: tables},
		"ignore": {Inserts: tables, HidesConflict: true},
		"upsert": {Inserts: tables, Updates: tables, HidesConflict: true},
		"temp":   {Temporary: tables},
		"unseen": {Unseen: true},
	}[verb]
	if !known {
		panic("unknown step " + step)
	}
	u.Statement = step
	return u
}

var levelNames = []string{"usual", "raised", "serializable", "locking"}

// ruleTable has the level on PostgreSQL, and that on MariaDB. After "|" come the steps of another message.
var ruleTable = map[string][2]string{
	// Nothing is written that was read.
	"update a":                 {"usual", "usual"},
	"insert a, upsert b":       {"usual", "usual"},
	"read b, update a":         {"usual", "usual"},
	"update a, read a":         {"usual", "usual"},
	"sum a | insert a":         {"usual", "usual"},
	"temp a, insert a, sum a":  {"usual", "usual"},
	"find a, insert a":         {"usual", "usual"},
	"ignore a, find a":         {"usual", "usual"},
	"lock a, update a":         {"usual", "usual"},
	"sum a, lock a, update a":  {"usual", "usual"},
	"join a, lock a, update a": {"usual", "usual"},

	// A row is written back.
	"find a, update a":                   {"raised", "raised"},
	"join a, update a":                   {"raised", "raised"},
	"join *, update a":                   {"raised", "raised"},
	"find a, update *":                   {"raised", "raised"},
	"find a, upsert a":                   {"raised", "raised"},
	"find a, ignore a":                   {"raised", "raised"},
	"find a, lock b, update b, update a": {"raised", "raised"},

	// A sum, or a missing row.
	"sum a, insert a":                   {"serializable", "raised"},
	"insert a, sum a, update b":         {"serializable", "raised"},
	"read a, insert a":                  {"serializable", "raised"},
	"temp b, delete b, sum a, insert a": {"serializable", "raised"},
	"sum a, update a":                   {"serializable", "raised"},
	"sum a, update b, insert a":         {"serializable", "raised"},
	"sum a, lock b, insert a":           {"serializable", "raised"},
	"range a, insert a":                 {"usual", "raised"},
	"lock a, upsert a":                  {"usual", "raised"},
	"lock a, insert a":                  {"usual", "usual"},
	"insert a, late a, update b":        {"serializable", "raised"},

	// The handler relies on its lock.
	"lock b, sum a, insert a":          {"usual", "usual"},
	"sum a, lock b, sum a, insert a":   {"usual", "usual"},
	"update b, sum a, insert a":        {"usual", "usual"},
	"sum a, update b, sum a, insert a": {"usual", "usual"},
	"unseen, sum a, insert a":          {"usual", "usual"},
	"insert a, late a, lock b":         {"usual", "usual"},
	"lock b, join a, update a":         {"usual", "raised"},
	"lock b, first a, any a":           {"usual", "raised"},
	"lock b, first a, update a":        {"usual", "raised"},

	// A read gets a lock of its own.
	"lock b, find a, update a":            {"locking", "locking"},
	"lock b, first a, mark a":             {"locking", "locking"},
	"lock b, oldest a, any a":             {"locking", "locking"},
	"find a, lock a, update a":            {"locking", "locking"},
	"find a, update a, lock b, sum c":     {"locking", "locking"},
	"find a, lock b, update c, update a":  {"locking", "locking"},
	"lock b, find a, update a | insert a": {"locking", "raised"},
	"lock b, find a, delete a, insert a":  {"usual", "raised"},
	"beside a, update a":                  {"locking", "raised"},
	"update b, find a, update a":          {"locking", "raised"},
	"find a, unseen, update a":            {"locking", "raised"},
	"update b, find a, update a, sum c":   {"locking", "raised"},
	"update b, find c, find a, update a":  {"locking", "raised"},
	"find a, update a, find b, update b":  {"locking", "raised"},

	// An UPDATE is no lock unless added locks protect all.
	"update b, join a, update a":                    {"raised", "raised"},
	"update b, first a, update a":                   {"raised", "raised"},
	"update b, find a, upsert a":                    {"raised", "raised"},
	"update b, find a, update a | insert a":         {"raised", "raised"},
	"update b, find c, find a, update a | update c": {"raised", "raised"},
	"update b, join a, update a, sum c, insert c":   {"serializable", "raised"},
	"unseen, join a, update a":                      {"serializable", "raised"},
}

func TestTheRule(t *testing.T) {
	for steps, want := range ruleTable {
		own, others, _ := strings.Cut(steps, " | ")

		var (
			h     history
			known writes
		)
		for step := range strings.SplitSeq(own, ", ") {
			u := useOf(step)
			h.add(&u, true, nil)
			known.note(&u)
		}
		if others != "" {
			known.note(new(useOf(others)))
		}

		for i, p := range []Protection{Snapshot, ReadLocks} {
			if f := judge(&h, p, known.of); levelNames[f.level] != want[i] || (f.because == "") != (f.level == Usual) {
				t.Errorf("%s, with protection %d: %s because of %q, want %s", steps, p, levelNames[f.level], f.because, want[i])
			}
		}
		for _, p := range []Protection{Chosen, OneWriter} {
			if f := judge(&h, p, known.of); f.level != Usual {
				t.Errorf("%s, with protection %d: %s", steps, p, levelNames[f.level])
			}
		}
	}
}

// Whichever level the consumer guesses, the message commits at one that protects it.
func TestEveryGuessLeadsToARightLevel(t *testing.T) {
	for steps, want := range ruleTable {
		own, others, _ := strings.Cut(steps, " | ")
		for i, p := range []Protection{Snapshot, ReadLocks} {
			for guess := range Locking + 1 {
				if p == ReadLocks && guess == Serializable {
					continue
				}

				protector := newTestProtector()
				if others != "" {
					protector.writes.note(new(useOf(others)))
				}
				got := play(t, &Series{Protector: protector, Level: guess}, p, own)
				if got.err != nil || got.runs > 4 || !slices.Contains(rightLevels(want[i], p, own), levelNames[got.level]) {
					t.Errorf("%s, with protection %d and the guess %s: %+v", steps, p, levelNames[guess], got)
				}
				if got.level == Locking && want[i] != "usual" && got.locks == 0 {
					t.Errorf("%s, with protection %d and the guess %s: no lock was added", steps, p, levelNames[guess])
				}
			}
		}
	}
}

// rightLevels returns the levels that are as good as the one that the steps need.
func rightLevels(needed string, p Protection, steps string) []string {
	hasLock := strings.Contains(steps, "lock") || strings.Contains(steps, "unseen") || strings.Contains(steps, "range")
	readsAfterUpdate := strings.Contains(steps, "update b, sum") || steps == "update a, read a"
	locksAreEnough := slices.Contains([]string{"find a, update a", "find a, update *", "find a, lock b, update b, update a"}, steps)
	switch {
	case needed == "usual" && (p == ReadLocks || !(hasLock || readsAfterUpdate)):
		return levelNames
	case needed == "usual":
		return []string{"usual", "locking"}
	case p == ReadLocks:
		return []string{needed, "raised"}
	case needed == "raised" && locksAreEnough:
		return []string{needed, "serializable", "locking"}
	case needed == "raised":
		return []string{needed, "serializable"}
	}
	return []string{needed}
}
