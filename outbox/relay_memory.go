package outbox

import (
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// A destination is a publisher and the rows that wait for it in memory. Each
// destination has its own room there, so that a slow or unavailable one holds
// up no other.
type destination struct {
	publisher broker.Publisher // nil: no publisher takes these topics
	name      string
	capacity  int // rows that may wait in memory
	batch     int // messages of one Publish at the moment

	// The scan has dealt with all of the destination's rows up to the cursor, and
	// reads on from there. See loop.
	cursor    int64
	advancing bool // the page that is being placed moves the cursor on

	sequences map[string]*sequence // by ordering key
	ready     []*sequence          // those that can be published now
	keyless   []*entry             // messages without an ordering key
	wanting   []*sequence          // those that need a fetch of their key
	rows      int                  // that wait in memory
	bytes     int                  // of those rows
	calls     int                  // of Publish that are running

	topics      map[string]*topic // those that had an outage
	unavailable int               // how many of them are unavailable
	reported    time.Time         // when the outage was logged; zero: there is none
	causes      warning.Causes    // of that outage
	probing     bool
}

// An entry is a row in memory. It waits to be published, is being published, or
// waits until its result is recorded in the table.
type entry struct {
	*Row
	to       *destination
	sequence *sequence // nil without an ordering key
	complete bool      // its content has been read
	readAt   time.Time // when that was
	dueAgain bool      // Wake has released its row before the answer of Settle came
}

// A sequence is the messages of one ordering key for one destination. They are
// published in the order of their positions.
type sequence struct {
	key        string
	lane       Lane
	to         *destination
	entries    []*entry // in order, without those that are being published
	publishing bool     // the next ones wait until that call has ended
	ready      bool     // it is in destination.ready

	// more: the table has more rows of this sequence, after the position readTo.
	// The scan passes them by. They are read by a fetch of this key or, when
	// awaits is set, as soon as that topic is available again.
	more     bool
	readTo   int64
	awaits   *topic
	wanting  bool // it is in destination.wanting
	fetching bool // a fetch of its key is running
}

const (
	// batchesInMemory is how many batches may wait in memory for each call of
	// Publish that RelayConfig.InFlight allows.
	batchesInMemory = 2
	// bytesInMemory is how many bytes of rows may wait for a destination.
	bytesInMemory = 64 << 20
	// sequencesInMemory is how many ordering keys a destination may have in memory.
	// Many come together only if their topic is unavailable. With so many the
	// destination's other topics wait, too.
	sequencesInMemory = 100_000
	// sequenceShare is the part of a destination's room that one ordering key may
	// have: one in so many.
	sequenceShare = 16
)

func newDestination(p broker.Publisher, name string, c RelayConfig) *destination {
	return &destination{
		publisher: p, name: name,
		capacity: batchesInMemory * c.InFlight * c.Batch, batch: min(c.Batch, firstBatch),
		sequences: map[string]*sequence{}, topics: map[string]*topic{},
	}
}

// keepsOrder asks the publisher each time, because one that connects later learns it only then.
func (d *destination) keepsOrder() bool {
	k, ok := d.publisher.(broker.KeepingOrder)
	return ok && k.KeepsOrder()
}

// full reports whether no more rows may come into memory.
func (d *destination) full() bool {
	return d.rows >= d.capacity || d.bytes >= bytesInMemory || len(d.sequences) >= sequencesInMemory
}

// hasRoom reports whether so much room is free that a fetch is worthwhile.
func (d *destination) hasRoom() bool {
	return d.rows <= d.capacity/2 && d.bytes <= bytesInMemory/2 && len(d.sequences) <= sequencesInMemory*9/10
}

// share is how many rows of one sequence may wait in memory.
func (d *destination) share() int { return max(d.capacity/sequenceShare, 1) }

// rewind lets the scan read the rows from the position on again.
func (d *destination) rewind(position int64) { d.cursor = min(d.cursor, position-1) }

// shift removes the first n elements of a list. With s[n:] alone, the list's array would
// keep their messages alive.
func shift[T any](s []T, n int) []T {
	clear(s[:n])
	return s[n:]
}

// lower returns the lower of two positions, where 0 stands for none.
func lower(a, b int64) int64 {
	if a == 0 || (b != 0 && b < a) {
		return b
	}
	return a
}

// sequence returns the sequence of an ordering key. If there is none, it makes one.
func (d *destination) sequence(key string, lane Lane) *sequence {
	s := d.sequences[key]
	if s == nil {
		s = &sequence{key: key, to: d}
		d.sequences[key] = s
	}
	s.lane = lane
	return s
}

// insert adds an entry in the order of positions.
func (s *sequence) insert(e *entry) {
	at, _ := slices.BinarySearchFunc(s.entries, e, func(a, b *entry) int { return int(a.Position - b.Position) })
	s.entries = slices.Insert(s.entries, at, e)
	s.updateReady()
}

// leave remembers that the table has more rows of the sequence after a position.
func (s *sequence) leave(after int64) {
	if s.more {
		after = min(after, s.readTo)
	}
	s.more = true
	if s.awaits != nil {
		s.awaits.leave(after + 1)
	}
	s.readTo = after
}

// forgetIfDone forgets a sequence that has no rows any more.
func (s *sequence) forgetIfDone() {
	if len(s.entries) == 0 && !s.publishing && !s.more && s.to.sequences[s.key] == s {
		delete(s.to.sequences, s.key)
	}
}

// add takes an entry into memory.
func (l *loop) add(e *entry) {
	l.entries[e.Position] = e
	e.to.rows++
	e.to.bytes += e.Size
	if e.sequence != nil {
		l.left.remove(e.Position)
		e.sequence.insert(e)
	}
}

// release frees the room of an entry that no longer waits.
func (e *entry) release() {
	e.to.rows--
	e.to.bytes -= e.Size
}

// withdraw removes an entry from those that wait.
func (e *entry) withdraw() {
	e.release()
	if s := e.sequence; s != nil {
		s.entries = slices.DeleteFunc(s.entries, func(other *entry) bool { return other == e })
		s.updateReady()
	}
}

// drop forgets a waiting entry. Its row stays in the table.
func (l *loop) drop(e *entry) {
	delete(l.entries, e.Position)
	e.release()
	if e.sequence != nil {
		l.left.add(e.Position)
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

// dropLane forgets the waiting entries of a lane.
func (l *loop) dropLane(lane Lane) {
	for _, e := range l.unread {
		if e.sequence == nil && e.Lane == lane && l.entries[e.Position] == e {
			l.drop(e)
		}
	}
	for _, d := range l.all {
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
				s.more = false
				s.awaits = nil
				s.forgetIfDone()
			}
		}
	}
}

// updateReady lets a sequence be published if its next message is complete and
// none is being published.
func (s *sequence) updateReady() {
	ready := len(s.entries) > 0 && s.entries[0].complete && !s.publishing
	switch {
	case ready && !s.ready:
		s.to.ready = append(s.to.ready, s)
	case !ready && s.ready:
		s.to.ready = slices.DeleteFunc(s.to.ready, func(other *sequence) bool { return other == s })
	}
	s.ready = ready
}
