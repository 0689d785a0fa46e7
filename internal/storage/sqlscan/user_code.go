package sqlscan

import (
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/run/writeback"
	"github.com/yekbar-go/yekbar/store/schema"
)

// userCode has the user's functions and triggers in a PostgreSQL database. A function may take a lock
// and then count rows, and a handler's statement shows nothing of that.
type userCode struct {
	locks         map[string]bool // has every function, procedure and prepared statement; true if it may lock
	lockingTables []string        // one of their triggers may lock
}

// lockingSource also matches within quotes, because a function may execute a string.
var lockingSource = regexp.MustCompile(`(?i)\bfor\s+((no\s+)?key\s+)?(update|share)\b|advisory|\block\b`)

// findUserCode takes the rows of readCatalog. callers has the functions that call each name.
func findUserCode(functions, triggers [][4]string, callers map[string][]string) userCode {
	code := userCode{locks: map[string]bool{}}
	var locking []string
	for _, f := range functions {
		name, source, owner := f[0], f[1], f[3]
		if owner == "yekbar" {
			continue
		}

		// The catalog has no text for a body with BEGIN ATOMIC.
		code.locks[name] = false
		if source == "" || lockingSource.MatchString(source) {
			locking = append(locking, name)
		}
	}

	// A function that calls a locking function locks too.
	for i := 0; i < len(locking); i++ {
		if locks, known := code.locks[locking[i]]; known && !locks {
			code.locks[locking[i]] = true
			locking = append(locking, callers[locking[i]]...)
		}
	}

	for _, t := range triggers {
		if function, table := t[1], t[3]; code.locks[function] {
			code.lockingTables = append(code.lockingTables, strings.ToLower(table))
		}
	}
	return code
}

// addTo adds the user's code that a text runs to the Use of one of its statements.
func (c userCode) addTo(use *writeback.Use, sql string) {
	runs := func(name string) {
		locks, known := c.locks[name]
		use.Hidden = use.Hidden || known
		use.Locks = use.Locks || locks
	}
	for _, s := range Statements(schema.PostgreSQL, sql) {
		if len(s.Words) == 2 && s.Words[0] == "EXECUTE" { // with arguments, the name is in Calls
			runs(strings.ToLower(s.Words[1]))
		}
		for _, name := range s.Calls {
			runs(name)
		}
	}

	for _, table := range c.lockingTables {
		if slices.Contains(use.Inserts, table) || slices.Contains(use.Updates, table) {
			use.Hidden = true
			use.Locks = true
		}
	}
}
