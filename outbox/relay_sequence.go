package outbox

import (
	"slices"

	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// A sequence is the messages of one ordering key for one destination. They are
// published in the order of their positions.
type sequence struct {
	key        string
	lane       outboxtable.Lane
	to         *destination
	entries    []*entry // the waiting entries, in order
	publishing bool     // a call of Publish has messages of the sequence; the entries wait for its end
	ready      bool     // the sequence is in destination.ready

	// moreInTable says that the table has more rows of this sequence, after the position readTo.
	// The scan skips these rows, and a key fetch reads them. If awaits is set, they are read only
	// when that topic is available again.
	moreInTable  bool
	readTo       int64
	awaits       *topic
	inFetchQueue bool // the sequence is in destination.fetchQueue
	fetching     bool // a key fetch is running for the sequence
}

// sequence returns the sequence of an ordering key. If there is none, it makes one.
func (d *destination) sequence(key string, lane outboxtable.Lane) *sequence {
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

// leaveAfter remembers that the table has more rows of the sequence after a position. If an
// earlier position is remembered already, the earlier position stays.
func (s *sequence) leaveAfter(position int64) {
	if s.moreInTable {
		position = min(position, s.readTo)
	}
	s.moreInTable = true
	s.readTo = position

	if s.awaits != nil {
		s.awaits.leaveRow(position + 1)
	}
}

// forgetIfDone forgets a sequence that has no rows any more.
func (s *sequence) forgetIfDone() {
	done := len(s.entries) == 0 && !s.publishing && !s.moreInTable
	if done && s.isCurrent() {
		delete(s.to.sequences, s.key)
	}
}

// isCurrent reports whether the destination still has this sequence. A forgotten sequence can
// linger in fetchQueue or in a running fetch, while its key has a new sequence.
func (s *sequence) isCurrent() bool { return s.to.sequences[s.key] == s }
