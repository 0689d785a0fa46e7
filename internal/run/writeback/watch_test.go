package writeback

import (
	"errors"
	"strings"
	"testing"
)

var testErrors = Errors{Rerun: errors.New("rerun"), PoolRead: errors.New("pool")}

// run plays a transaction whose statements are written as "read a, update a". It returns how the
// transaction ends, and at which step.
func run(t *testing.T, p Protection, level Level, steps string) string {
	var w Watch
	w.Begin(t.Context(), Plan{Level: level, Batch: strings.Contains(steps, "next"), Errors: &testErrors, Habits: new(Habits)})
	w.Connect(p, func(table string) []Use { return []Use{{Reads: []string{table}}} })

	for step := range strings.SplitSeq(steps+", end", ", ") {
		verb, table, _ := strings.Cut(step, " ")
		tables := []string{table}
		uses := map[string]Use{
			"read":   {Reads: tables},
			"lock":   {LockedReads: tables, Locks: true},
			"update": {Updates: tables},
			"insert": {Inserts: tables},
			"call":   {Hidden: true},
			"sell":   {Hidden: true, Locks: true},
		}

		var err error
		switch use := uses[verb]; verb {
		case "next", "end":
			err = w.EndMessage(nil)
		case "pool":
			err = w.ReadOverPool(table)
		default:
			err = w.Admit(&use)
		}

		verdict, _ := w.Result()
		switch {
		case errors.Is(err, testErrors.PoolRead):
			return "fails at " + step
		case err != nil && verdict.Need.Alone:
			return "alone at " + step
		case err != nil:
			return []string{"usual", "raised", "own locks"}[verdict.Need.Level] + " at " + step
		}
	}
	return "commits"
}

func TestTheLevelThatStatementsNeed(t *testing.T) {
	// For each handler: how its transaction ends at the levels Usual, Raised and OwnLocks.
	for steps, want := range map[string][3]string{
		"update a":                 {"commits", "commits", "commits"},
		"read b, update a":         {"commits", "commits", "commits"},
		"read a, insert a":         {"commits", "commits", "commits"},
		"read a, next, update a":   {"commits", "commits", "commits"},
		"insert a, read a, read b": {"commits", "commits", "commits"},

		"read a, update a":                   {"raised at update a", "commits", "raised at end"},
		"pool a, update a":                   {"raised at update a", "commits", "raised at end"},
		"read a, update a, read b, update b": {"raised at update a", "commits", "raised at end"},
		"call, read a, update a, call":       {"raised at update a", "commits", "raised at end"},
		"read a, lock b, update b, update a": {"raised at update a", "commits", "raised at end"},
		"lock b, next, read a, update a":     {"raised at update a", "own locks at next", "raised at end"},

		"lock a, update a":                   {"commits", "own locks at end", "commits"},
		"read a, lock a, update a":           {"commits", "own locks at end", "commits"},
		"update b, read a, insert a":         {"commits", "own locks at end", "commits"},
		"lock b, read a, update a":           {"commits", "own locks at read a", "commits"},
		"lock b, lock a":                     {"commits", "own locks at lock a", "commits"},
		"lock b, call":                       {"commits", "own locks at call", "commits"},
		"read a, lock b, update c, update a": {"commits", "own locks at update c", "commits"},
		"read a, update a, lock b, read c":   {"raised at update a", "own locks at read c", "commits"},
		"read a, update a, sell":             {"raised at update a", "own locks at sell", "commits"},
	} {
		for level, want := range want {
			if got := run(t, Snapshot, Level(level), steps); got != want {
				t.Errorf("%s, at level %d: %s, want %s", steps, level, got, want)
			}
		}
	}
}

func TestProtections(t *testing.T) {
	for _, c := range []struct {
		protection  Protection
		steps, want string
	}{
		{Chosen, "read a, update a", "commits"},
		{Chosen, "pool a, update a", "commits"},
		{OneWriter, "pool a, update a", "commits"},
		{ReadLocks, "read a, update a", "raised at update a"},
		{ReadLocks, "pool a, update a", "fails at update a"},
		{ReadLocks, "pool b, update a", "commits"},
		{ReadLocks, "pool a, lock a, update a", "commits"},
		{ReadLocks, "lock b, pool a, update a", "commits"},
		{Chosen, "insert a, next, pool a", "alone at pool a"},
		{OneWriter, "pool a, update a, next, pool a", "alone at pool a"},
		{OneWriter, "pool b, update a, next, pool b", "commits"},
	} {
		if got := run(t, c.protection, Usual, c.steps); got != c.want {
			t.Errorf("%s, with protection %d: %s, want %s", c.steps, c.protection, got, c.want)
		}
	}
}

func TestAStoppedHandlerCanReleaseItsLockButNotCommit(t *testing.T) {
	var w Watch
	w.Begin(t.Context(), Plan{Level: Raised, Errors: &testErrors})
	w.Connect(Snapshot, nil)
	w.Failed(Conflict)

	if err := w.Admit(&Use{}); err != nil {
		t.Errorf("a statement without tables is refused: %v", err)
	}
	if w.Admit(&Use{Inserts: []string{"a"}}) == nil || w.EndMessage(nil) == nil || w.Err() == nil {
		t.Error("the transaction goes on after its conflict")
	}
}
