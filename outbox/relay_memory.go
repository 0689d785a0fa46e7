package outbox

import (
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// An entry is a row in memory. It waits to be published, is being published, or
// waits until its result is recorded in the table.
type entry struct {
	*outboxtable.Row
	to       *destination
	sequence *sequence // nil without an ordering key
	complete bool      // its content has been read
	readAt   time.Time // when its content was read
	dueAgain bool      // Wake has released its row before the answer of Settle came
}

// inMemory reports whether the loop still has this entry. A row that is dropped and listed again
// gets a new entry.
func (l *loop) inMemory(e *entry) bool { return l.entries[e.Position] == e }

// add takes an entry into memory.
func (l *loop) add(e *entry) {
	l.entries[e.Position] = e
	e.to.rows++
	e.to.bytes += e.Size
	if e.sequence != nil {
		l.leftInTable.remove(e.Position)
		e.sequence.insert(e)
	}
}

// freeRoom frees the room of an entry that no longer waits.
func (e *entry) freeRoom() {
	e.to.rows--
	e.to.bytes -= e.Size
}

// withdraw ends the wait of an entry that won't be published. The entry stays in loop.entries.
func (e *entry) withdraw() {
	e.freeRoom()
	if s := e.sequence; s != nil {
		s.entries = slices.DeleteFunc(s.entries, func(other *entry) bool { return other == e })
		s.updateReady()
	}
}

// drop forgets a waiting entry. Its row stays in the table. The caller removes the entry from its
// sequence, or from destination.keyless.
func (l *loop) drop(e *entry) {
	delete(l.entries, e.Position)
	e.freeRoom()
	if e.sequence != nil {
		l.leftInTable.add(e.Position)
	}
}

// dropAll forgets the waiting entries of a sequence.
func (l *loop) dropAll(s *sequence) {
	for _, e := range s.entries {
		l.drop(e)
	}
	s.entries = nil
	s.updateReady()
}

// dropAllLanes forgets the relay's lanes, and their waiting entries.
func (l *loop) dropAllLanes() {
	for _, lane := range l.lanes {
		l.dropLane(lane.Lane)
	}
	clear(l.lanes)
}

// dropLane forgets the waiting entries of a lane.
func (l *loop) dropLane(lane outboxtable.Lane) {
	// An entry without an ordering key is in no list of its destination until it is complete.
	for _, e := range l.unread {
		keylessInLane := e.sequence == nil && e.Lane == lane
		if keylessInLane && l.inMemory(e) {
			l.drop(e)
		}
	}

	for _, d := range l.destinations {
		d.keyless = slices.DeleteFunc(d.keyless, func(e *entry) bool {
			if e.Lane != lane {
				return false
			}
			l.drop(e)
			return true
		})

		for _, s := range d.sequences {
			if s.lane == lane {
				l.dropAll(s)
				s.moreInTable = false
				s.awaits = nil
				s.forgetIfDone()
			}
		}
	}
}

// shift removes the first n elements of a list. With s[n:] alone, the list's array would
// keep their messages alive.
func shift[T any](s []T, n int) []T {
	clear(s[:n])
	return s[n:]
}
