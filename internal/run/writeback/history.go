package writeback

import "slices"

// A history has the facts about the statements that a handler has sent for one message.
type history struct {
	reads     []read // in the order of the statements
	distinct  int    // how many reads dropRepeats has kept
	inserted  names
	temporary names

	locked  bool
	updated bool
	unseen  bool

	readAfterLock   bool
	readAfterUpdate bool
	readsAtCommit   bool
}

// A read is a Read with its circumstances.
type read struct {
	Read
	circumstances
}

type circumstances struct {
	statement string
	route     route
	added     bool // the store has added a lock to it

	besideLock  bool // its statement takes a lock
	afterUpdate bool // an UPDATE or an unseen statement came before it, or before a later read of its table

	// These say what the handler does with its table.
	lockedLater    bool // it reads it with a lock, in this statement or a later one
	updated        bool // in this statement or a later one
	inserted       bool // at any time
	conflictHidden bool // this statement or a later one inserts, and doesn't fail if the key exists
}

// A route says where a read was sent.
type route uint8

const (
	inTransaction route = iota
	overPool
	beforeTransaction // over a pool, by a StatementHandler
)

// add notes a statement of the transaction. canChange says that the store could add a lock to it, and
// added has the tables for which it does.
func (h *history) add(u *Use, canChange bool, added []string) {
	if h.locked {
		// An UPDATE searches for its rows. In an old snapshot it would miss the new ones.
		searches := slices.ContainsFunc(u.Updates, func(table string) bool { return !h.hasRead(table) })
		h.readAfterLock = h.readAfterLock || searches || len(u.Reads) > 0
	}
	if len(u.Reads) > 0 {
		h.readAfterUpdate = h.readAfterUpdate || h.updated
		h.readsAtCommit = h.readsAtCommit || u.AtCommit
	}

	h.temporary.add(u.Temporary...)
	for _, r := range u.Reads {
		if !h.isShared(r.Table) {
			continue
		}
		r.Lockable = r.Lockable && canChange
		h.addRead(r, circumstances{
			statement:  u.Statement,
			added:      r.Lockable && slices.Contains(added, r.Table),
			besideLock: u.Locks,
		})
	}
	for i := range h.reads {
		h.reads[i].follow(u, h.updated || h.unseen)
	}

	h.inserted.add(u.Inserts...)
	h.locked = h.locked || u.Locks
	h.updated = h.updated || slices.ContainsFunc(u.Updates, h.isShared)
	h.unseen = h.unseen || u.Unseen
}

// addOverPool notes a statement that was sent to a pool.
func (h *history) addOverPool(u *Use, by route) {
	for _, r := range u.Reads {
		// A lock that is taken there doesn't last. But after a lock of the transaction, the pool shows
		// the newest rows at every level.
		r.Locked = h.locked
		r.Lockable = false
		h.addRead(r, circumstances{statement: u.Statement, route: by})
	}
}

func (h *history) addRead(r Read, c circumstances) {
	// A handler's loop must not make the history long, because each statement is judged with all of it.
	if len(h.reads) >= 2*h.distinct+minRepeats {
		h.dropRepeats()
	}

	c.afterUpdate = h.updated || h.unseen

	// A pool never shows the handler its own rows, so such a read isn't meant to count them.
	c.inserted = c.route == inTransaction && h.inserted.matches(r.Table)
	h.reads = append(h.reads, read{r, c})
}

const minRepeats = 16

func (h *history) dropRepeats() {
	kept := h.reads[:0]
	for _, r := range h.reads {
		if !slices.ContainsFunc(kept, r.equals) {
			kept = append(kept, r)
		}
	}
	h.reads = kept
	h.distinct = len(kept)
}

func (r read) equals(other read) bool {
	sameRead := r.Table == other.Table && r.Locked == other.Locked && r.ByKey == other.ByKey &&
		r.Sum == other.Sum && r.Lockable == other.Lockable && slices.Equal(r.Sorts, other.Sorts)
	return sameRead && r.circumstances == other.circumstances
}

// follow notes the read's own statement, or a later one.
func (r *read) follow(u *Use, afterUpdate bool) {
	// Many handlers take a quick look first, and read the table again once they have their lock.
	for _, again := range u.Reads {
		if again.Table == r.Table && r.Table != Any {
			r.lockedLater = r.lockedLater || again.Locked
			r.afterUpdate = r.afterUpdate || afterUpdate
		}
	}

	inserts := names(u.Inserts).matches(r.Table)
	r.inserted = r.inserted || inserts
	r.conflictHidden = r.conflictHidden || (inserts && u.HidesConflict)
	r.updated = r.updated || names(u.Updates).matches(r.Table)
}

func (h *history) isShared(table string) bool { return !slices.Contains(h.temporary, table) }

func (h *history) hasRead(table string) bool {
	return slices.ContainsFunc(h.reads, func(r read) bool { return r.Table == table })
}

// looksBeforeInsert reports whether the handler has looked for a key in a table into which it inserts.
func (h *history) looksBeforeInsert() bool {
	return slices.ContainsFunc(h.reads, func(r read) bool { return r.ByKey && r.inserted })
}
