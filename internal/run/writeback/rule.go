package writeback

import "slices"

// A Level says how a transaction is protected.
type Level uint8

const (
	// Usual is the store's usual isolation level.
	Usual Level = iota

	// Raised is the isolation level at which the database prevents lost updates: REPEATABLE READ on
	// PostgreSQL, and SERIALIZABLE on MariaDB and MySQL.
	Raised

	// Serializable is PostgreSQL's SERIALIZABLE. It also notices a row that a sum has missed.
	Serializable

	// Locking is the usual isolation level, and the store adds a lock to each read that is written
	// back. The handler's own lock may come late, so it is judged only when it has returned.
	Locking
)

// IsRaised reports whether the isolation level is above the usual one.
func (l Level) IsRaised() bool { return l == Raised || l == Serializable }

// A Protection says how a database prevents lost updates.
type Protection uint8

const (
	// Chosen means that the user has set the isolation level, so it never changes.
	Chosen Protection = iota

	// OneWriter is SQLite's protection: only one transaction writes at a time.
	OneWriter

	// Snapshot is PostgreSQL's REPEATABLE READ: an update fails if its row has changed since the
	// transaction began. So it also protects a row that was read through a pool.
	Snapshot

	// ReadLocks is the SERIALIZABLE of MariaDB and MySQL: each read of the transaction locks its rows,
	// and the gaps between them. It sees the newest rows, so the handler's own locks still work.
	ReadLocks
)

// A finding says what the statements of a message need.
type finding struct {
	level   Level
	because string // the statement that needs it

	covered    bool   // Locking protects as well as a raised level
	wrongLocks bool   // the store has not added exactly the locks that Locking needs
	locking    string // a statement to which the store has added a lock
	uncovered  string // a statement that only the handler's own locks protect

	reliesOnLock  bool // the handler must see what others have committed while it waited for a lock
	mayRelyOnLock bool
}

// judge is the rule. known returns how all messages of the consumer have changed a table.
func judge(h *history, p Protection, known func(table string) write) finding {
	if p == Chosen || p == OneWriter {
		return finding{}
	}

	s := survey(h, known)
	f := finding{
		wrongLocks:    s.wrongLocks,
		locking:       s.added,
		reliesOnLock:  h.readAfterLock || (h.locked && h.readsAtCommit),
		mayRelyOnLock: h.locked || h.readAfterUpdate || h.unseen,
	}

	if p == ReadLocks {
		switch {
		case s.needsGaps != "":
			return f.needs(Raised, s.needsGaps)
		case f.reliesOnLock && s.bareRow != "":
			return f.needs(Raised, s.bareRow)
		case !f.reliesOnLock && s.risk != Usual:
			return f.needs(Raised, s.riskiest)
		}
	}

	// A snapshot would be older than the handler's lock. So only added locks can help.
	if f.reliesOnLock || s.risk == Usual {
		f.uncovered = s.bare
		if s.lockable != "" {
			return f.needs(Locking, s.lockable)
		}
		return f
	}

	// An UPDATE locks its rows, so it may serve as a lock. That guess must not cost the protection.
	f.covered = s.bare == "" && !s.staleBeforeLock
	mayHaveLock := h.readAfterUpdate || h.unseen || s.besideLock
	switch {
	case f.covered && mayHaveLock:
		return f.needs(Locking, s.lockable)
	case s.sumsAfterUpdate || h.unseen:
		// The snapshot takes the place of that lock, so it must protect the sums too.
		return f.needs(Serializable, s.riskiest)
	}
	return f.needs(s.risk, s.riskiest)
}

func (f finding) needs(l Level, because string) finding {
	f.level = l
	f.because = because
	return f
}

// mustRerun reports whether a transaction at the level current must run again, and at which level.
// ended says that the handler has returned, so that no further statement can change the finding.
func (f finding) mustRerun(current Level, p Protection, ended bool) (next Level, must bool) {
	switch {
	case current == Usual:
		return f.level, f.level != Usual

	case current == Locking && f.level.IsRaised() && !f.covered:
		return f.level, ended
	case current == Locking:
		return Locking, ended && f.wrongLocks

	case p == ReadLocks:
		return current, false
	case f.reliesOnLock:
		return Locking, true
	case f.level.IsRaised():
		return f.level, f.level > current
	}

	// Only an earlier message has made the consumer raise the level.
	return Locking, ended && f.mayRelyOnLock
}

// risk returns the level that a read needs on PostgreSQL, unless the handler relies on a lock.
func (r *read) risk() Level {
	switch {
	case r.Locked:
		return Usual
	case r.missesRows(), r.updated && r.Sum && !r.lockedLater:
		return Serializable
	case r.updated && !r.lockedLater:
		return Raised
	case r.conflictHidden && !r.afterUpdate:
		// In a snapshot, ON CONFLICT fails if it meets a row that the look couldn't see.
		return Raised
	}
	return Usual
}

// missesRows reports whether the read would miss the row that another handler inserts. A look by a
// unique key may miss it too, but then the INSERT fails.
func (r *read) missesRows() bool { return !r.Locked && r.inserted && !r.ByKey && !r.afterUpdate }

// isWrittenBack reports whether the handler updates rows that it may have read here without a lock.
func (r *read) isWrittenBack() bool { return r.updated && !r.Locked && !r.Sum }

// needsGapLocks reports whether a locking read is meant to keep new rows away. MariaDB and MySQL do
// that at their default level, but not at READ COMMITTED.
func (r *read) needsGapLocks() bool {
	mustStayAway := (r.inserted && !r.ByKey) || r.conflictHidden || (r.updated && r.Sum)
	return r.Locked && r.route == inTransaction && mustStayAway
}

// takesLock reports whether a lock may be added to a read of a table with these writes. The lock
// must not change the result.
func (r *Read) takesLock(w write) bool {
	// After waiting for its lock, a query returns the row's new values at the place of the old ones.
	// And it doesn't return a row that was deleted and inserted again.
	changes := w.assigned.matches
	if r.SortsByKey {
		changes = func(column string) bool { return slices.Contains(w.assigned, column) }
	}
	isReplaced := w.deleted && w.inserted
	return r.Lockable && !isReplaced && !slices.ContainsFunc(r.Sorts, changes)
}

// A summary sums up the reads of a history. Each text is a statement, or "" if there is none.
type summary struct {
	risk     Level // the highest
	riskiest string

	lockable   string // it is written back, and can take a lock
	added      string // it has got a lock
	wrongLocks bool

	bare      string // it has a risk that no added lock removes
	bareRow   string // the same, and it is written back
	needsGaps string

	besideLock      bool // a read that is written back shares its statement with a lock
	sumsAfterUpdate bool

	// staleBeforeLock says that the handler reads a changing table before a read that takes a lock. In
	// a snapshot both results fit together. After a wait for the lock, the first may be out of date.
	staleBeforeLock bool
}

func survey(h *history, known func(table string) write) (s summary) {
	mayBeStale := false
	for i := range h.reads {
		r := &h.reads[i]
		writes := known(r.Table)
		mayLock := r.takesLock(writes)
		needsLock := r.isWrittenBack() && mayLock

		risk := r.risk()
		if risk > s.risk {
			s.risk = risk
			s.riskiest = r.statement
		}

		// A missing row takes no lock, so a lock is enough only if no message inserts rows.
		if risk != Usual && (!needsLock || writes.inserted) {
			s.bare = r.statement
			if r.isWrittenBack() {
				s.bareRow = r.statement
			}
		}

		if needsLock {
			s.lockable = r.statement
			s.besideLock = s.besideLock || r.besideLock
			s.staleBeforeLock = s.staleBeforeLock || mayBeStale
		} else if !r.Locked && (writes.updated || writes.inserted) {
			mayBeStale = true
		}

		if r.added {
			s.added = r.statement
		}
		if r.needsGapLocks() {
			s.needsGaps = r.statement
		}
		s.wrongLocks = s.wrongLocks || (needsLock && !r.added) || (r.added && !mayLock)
		s.sumsAfterUpdate = s.sumsAfterUpdate || (r.afterUpdate && r.inserted && !r.ByKey && !r.Locked)
	}
	return s
}

// unprotectedOverPool returns a read through a pool that no level protects, or nil.
func unprotectedOverPool(h *history, p Protection) *read {
	if p == Chosen || h.readAfterLock {
		return nil
	}

	for i := range h.reads {
		r := &h.reads[i]
		var unprotected bool
		switch {
		case r.route == inTransaction:
		case r.route == beforeTransaction, p == ReadLocks:
			unprotected = r.risk() != Usual
		case p == Snapshot:
			unprotected = r.missesRows()
		}
		if unprotected {
			return r
		}
	}
	return nil
}
