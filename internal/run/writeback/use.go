package writeback

import "slices"

// Any stands for a table or a column whose name is unknown. It matches every name.
const Any = "*"

// A Use says what one statement does with tables. Their names have no schema. A view is replaced by
// its tables. Each statement of a function or a trigger has a Use of its own.
type Use struct {
	Statement string // the handler's statement without its values, for logs and errors

	Reads   []Read
	Inserts []string
	Updates []string // it changes or deletes their rows
	Deletes []string // those of Updates whose rows it may delete
	Assigns []string // the columns that it may change

	Temporary []string // tables that it shows to be temporary, so that no other transaction sees them

	HidesConflict bool // its INSERT doesn't fail if the key exists, as with ON CONFLICT
	Locks         bool // it takes a lock, of rows or of anything else
	Unseen        bool // it runs statements that nobody can read beforehand, which may take a lock
	AtCommit      bool // it belongs to a deferred trigger
	TakesLock     bool // it is a query to which the store can add a locking clause
}

// A Read is one mention of a table that a statement reads.
type Read struct {
	Table string
	Sorts []string // the columns of the statement's ORDER BY, if it can find several rows

	// SortsByKey says that all Sorts belong to unique keys. Those change only if an UPDATE names them.
	SortsByKey bool

	Locked   bool // by the statement's own FOR UPDATE or the like
	ByKey    bool // it finds its rows by a unique key
	Sum      bool // its rows go into a sum, a count, EXISTS or the like
	Lockable bool // a locking clause would lock its rows, and hide none
}

// Writes reports whether the statement changes a table.
func (u *Use) Writes() bool { return len(u.Updates) > 0 || len(u.Inserts) > 0 }

// names is a set of tables or columns. A handler uses few, so a slice is fastest.
type names []string

func (ns *names) add(more ...string) {
	for _, name := range more {
		if !slices.Contains(*ns, name) {
			*ns = append(*ns, name)
		}
	}
}

// matches reports whether name may be in the set.
func (ns names) matches(name string) bool {
	return slices.ContainsFunc(ns, func(own string) bool { return own == name || own == Any || name == Any })
}
