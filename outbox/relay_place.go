package outbox

import "time"

// A placement says what becomes of a row that a fetch has listed.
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
	// waitForKey: the table has earlier rows of its sequence. A fetch of the key
	// reads them first.
	waitForKey
	// waitForScan: the destination's cursor has not come so far.
	waitForScan
	// waitForTopic: its topic is unavailable.
	waitForTopic
	// stopScan: there is no room. The destination's cursor stops before this row.
	stopScan
)

// choosePlacement decides about a listed row. s is its sequence, nil if there is none.
func (l *loop) choosePlacement(row *Row, d *destination, s *sequence) placement {
	switch {
	case !l.ownsLane(row.Lane), l.entries[row.Position] != nil, l.failing[row.Message.OrderingKey] > 0:
		return ignore
	case row.Before != 0 && l.entries[row.Before] == nil && !l.leftInTable.has(row.Before):
		return readKeyAgain
	case s != nil && s.moreInTable:
		return waitForKey
	case row.Position > d.cursor && !d.advancing && (s == nil || !s.fetching):
		return waitForScan
	case d.full():
		return stopScan
	case !d.topics[row.Message.Topic].hasRoom():
		return waitForTopic
	case s != nil && len(s.entries) >= d.rowsPerKey():
		return waitForKey
	}
	return accept
}

// place takes a listed row into memory, or leaves it in the table. Then it
// remembers what will read the row again.
func (l *loop) place(row *Row) {
	d, key := l.destination(row.Message.Topic), row.Message.OrderingKey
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
	if key != "" {
		l.leftInTable.add(row.Position)
	}
}

// accept takes a listed row into memory.
func (l *loop) accept(row *Row, d *destination) {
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

// markComplete is called when the content of an entry has been read.
func (l *loop) markComplete(e *entry) {
	e.complete, e.readAt = true, time.Now()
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

// dropVanished forgets an entry whose row is no longer to be published. The row may hold its
// key now, so the key is read again.
func (l *loop) dropVanished(e *entry) {
	delete(l.entries, e.Position)
	e.withdraw()
	if s := e.sequence; s != nil {
		l.dropAll(s)
		l.leaveRest(s, 0)
	}
}
