package outbox

import (
	"slices"
)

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
	moreInTable  bool
	readTo       int64
	awaits       *topic
	inFetchQueue bool // it is in destination.inFetchQueue
	fetching     bool // a fetch of its key is running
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

// leave remembers that the table has more rows of the sequence after a position.
func (s *sequence) leaveAfter(after int64) {
	if s.moreInTable {
		after = min(after, s.readTo)
	}
	s.moreInTable = true
	if s.awaits != nil {
		s.awaits.leaveRow(after + 1)
	}
	s.readTo = after
}

// forgetIfDone forgets a sequence that has no rows any more.
func (s *sequence) forgetIfDone() {
	if len(s.entries) == 0 && !s.publishing && !s.moreInTable && s.to.sequences[s.key] == s {
		delete(s.to.sequences, s.key)
	}
}
