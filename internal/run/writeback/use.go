package writeback

import "slices"

// A Use says what one statement does with tables. Their names are in lower case, without a schema.
type Use struct {
	Reads       []string // without a lock
	LockedReads []string // with FOR UPDATE or the like
	Updates     []string // it changes or deletes their rows
	Inserts     []string // it adds rows

	Locks  bool // it takes a lock, of rows or of anything else
	Hidden bool // it runs code of the user, which may read any table
}

func (u *Use) reads() bool { return len(u.Reads) > 0 || len(u.LockedReads) > 0 || u.Hidden }

func (u *Use) hasTables() bool { return u.reads() || len(u.Updates) > 0 || len(u.Inserts) > 0 }

// tables is a set of names. A handler uses few, so a slice is fastest.
type tables []string

func (t *tables) add(names []string) {
	for _, name := range names {
		if !slices.Contains(*t, name) {
			*t = append(*t, name)
		}
	}
}

func (t *tables) remove(names []string) {
	*t = slices.DeleteFunc(*t, func(name string) bool { return slices.Contains(names, name) })
}

// find returns the first of names that is in the set.
func (t tables) find(names []string) (name string, found bool) {
	for _, name := range names {
		if slices.Contains(t, name) {
			return name, true
		}
	}
	return "", false
}

func (t tables) hasAny(names []string) bool {
	_, found := t.find(names)
	return found
}

func (t tables) hasAll(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(t, name) })
}

// A history has the facts about the statements that a handler has sent for one message.
type history struct {
	read     tables // all that it has read, with or without a lock
	unlocked tables // those that it has read before its first lock
	overPool tables // those of unlocked that it has read through a pool

	locked          bool
	updated         bool
	readAfterLock   bool
	readAfterUpdate bool
	wroteBack       bool
}

// add notes a statement of the transaction.
func (h *history) add(u *Use) {
	if h.locked {
		// An UPDATE searches for its rows. In an old snapshot it would miss the new ones.
		searches := u.reads() || !h.read.hasAll(u.Updates)
		h.readAfterLock = h.readAfterLock || searches
	} else {
		h.unlocked.add(u.Reads)
	}

	// A function may take its lock and then read.
	h.readAfterLock = h.readAfterLock || (u.Locks && u.Hidden)
	h.readAfterUpdate = h.readAfterUpdate || (h.updated && u.reads())

	// Many handlers look for a row first, and then read it again with a lock.
	h.unlocked.remove(u.LockedReads)
	h.overPool.remove(u.LockedReads)

	h.read.add(u.Reads)
	h.read.add(u.LockedReads)
	h.locked = h.locked || u.Locks
	h.updated = h.updated || len(u.Updates) > 0
	h.wroteBack = h.wroteBack || h.unlocked.hasAny(u.Updates)
}

// addOverPool notes a read through a pool. A lock that is taken there doesn't last.
func (h *history) addOverPool(names []string) {
	h.read.add(names)
	if !h.locked {
		h.unlocked.add(names)
		h.overPool.add(names)
	}
}

// needsRaise reports whether only a higher level protects the handler's change.
func (h *history) needsRaise() bool { return h.wroteBack && !h.readAfterLock }

// mayRelyOnLock reports whether the handler may need to see what others have committed while it
// waited for a lock. An UPDATE locks its rows, so it can serve as a lock too.
func (h *history) mayRelyOnLock() bool { return h.locked || h.readAfterUpdate }
