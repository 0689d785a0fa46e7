package outbox

import (
	"time"

	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// A placement says whether a listed row comes into memory, or else which fetch reads it later.
//
// No row may be overlooked. So for every row that may be published, one of these is true:
//
//  1. It is in memory, among the entries.
//  2. It is above its destination's cursor. The scan will read it (scanNew, scanRest).
//  3. Its ordering key had no room in memory. A key fetch will read it (fetchKey).
//  4. Its topic is unavailable. When the topic is available again, the cursor goes back to
//     this row (readTopicAgain).
//  5. Its key is held because an earlier message failed. The table says when the key goes on
//     (wakeDue).
//  6. It was committed after the scan had passed its position. A recheck finds it (recheckLate).
//     If the next row of its key is listed first, the key is read again (readKeyAgain).
type placement int

const (
	// ignore: the row is in memory already, or another relay has its lane, or its
	// key will be read again as soon as a failure is recorded.
	ignore placement = iota
	// accept: the row comes into memory.
	accept
	// readKeyAgain: an earlier row of its key was committed after the scan had
	// passed its position. The key is read again from its beginning.
	readKeyAgain
	// waitForKey: the table has earlier rows of its sequence, or the sequence has no room.
	// A key fetch reads the rows in order.
	waitForKey
	// waitForScan: the destination's cursor has not come so far.
	waitForScan
	// waitForTopic: its topic is unavailable.
	waitForTopic
	// stopScan: there is no room. The destination's cursor stops before this row.
	stopScan
)

// choosePlacement decides about a listed row, and changes nothing. s is the row's sequence, or
// nil if there is none.
func (l *loop) choosePlacement(row *outboxtable.Row, d *destination, s *sequence) placement {
	if !l.ownsLane(row.Lane) || l.entries[row.Position] != nil {
		return ignore
	}
	if l.failing[row.Message.OrderingKey] > 0 {
		return ignore
	}

	// The row must not overtake an earlier row that is still in the table.
	missedPrevious := row.Before != 0 && l.entries[row.Before] == nil && !l.leftInTable.has(row.Before)
	aheadOfScan := row.Position > d.cursor && !d.advancing
	fromKeyFetch := s != nil && s.fetching
	switch {
	case missedPrevious:
		return readKeyAgain
	case s != nil && s.moreInTable:
		return waitForKey
	case aheadOfScan && !fromKeyFetch:
		return waitForScan
	}

	// The destination, the topic and the key must all have room.
	switch {
	case d.full():
		return stopScan
	case !d.topics[row.Message.Topic].hasRoom():
		return waitForTopic
	case s != nil && len(s.entries) >= d.rowsPerKey():
		return waitForKey
	}
	return accept
}

// place takes a listed row into memory, or makes sure that a later fetch lists it again.
func (l *loop) place(row *outboxtable.Row) {
	d := l.destination(row.Message.Topic)
	key := row.Message.OrderingKey
	s := d.sequences[key]
	if s != nil && l.ownsLane(row.Lane) {
		s.lane = row.Lane
	}

	switch l.choosePlacement(row, d, s) {
	case ignore:
		return
	case accept:
		l.accept(row, d)
		return
	case readKeyAgain:
		s = d.sequence(key, row.Lane)
		s.awaits = nil
		l.leaveRest(s, 0)
		return
	case waitForScan:
		// The cursor is before the row, so the scan will list it again.
	case waitForKey:
		l.leaveRest(s, row.Position-1)
	case waitForTopic:
		t := d.topics[row.Message.Topic]
		t.leaveRow(row.Position)
		if key != "" {
			s = d.sequence(key, row.Lane)
			s.leaveAfter(row.Position - 1)
			s.awaits = t
		}
	case stopScan:
		if s != nil && s.fetching {
			l.leaveRest(s, row.Position-1)
		} else {
			d.cursor = row.Position - 1
			d.advancing = false
		}
	}

	// The next row of the key names this row in Row.Before. It must not pass for a late commit.
	if key != "" {
		l.leftInTable.add(row.Position)
	}
}

// accept takes a listed row into memory.
func (l *loop) accept(row *outboxtable.Row, d *destination) {
	e := &entry{Row: row, to: d}
	if key := row.Message.OrderingKey; key != "" {
		e.sequence = d.sequence(key, row.Lane)
	}
	if t := d.topics[row.Message.Topic]; t != nil {
		t.accepted()
	}

	l.add(e)
	if row.Complete {
		l.markComplete(e)
	} else {
		l.unread = append(l.unread, e)
	}
}

// markComplete lets an entry be published, now that its content has been read. An entry that can
// never be published is declared dead.
func (l *loop) markComplete(e *entry) {
	e.complete = true
	e.readAt = time.Now()
	if t := e.to.topics[e.Message.Topic]; t != nil {
		t.completed()
	}

	switch {
	case e.to.publisher == nil || e.Unreadable != nil:
		l.refuse(e)
	case e.sequence == nil:
		e.to.keyless = append(e.to.keyless, e)
	default:
		e.sequence.updateReady()
	}
}

// dropVanished forgets an entry whose row Read did not return: it must not be published now.
// The row may hold back its key, so the key is read again.
func (l *loop) dropVanished(e *entry) {
	delete(l.entries, e.Position)
	e.withdraw()
	if s := e.sequence; s != nil {
		l.dropAll(s)
		l.leaveRest(s, 0)
	}
}
