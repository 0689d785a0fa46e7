package outbox

import (
	"context"
	"math"
	"time"
)

// keyRows is how many rows a fetch of a key lists at least. Some of them may be
// for other destinations.
const keyRows = 100

// fetchKey reads the rows of one ordering key that the scan had to leave in the table.
func (l *loop) fetchKey([]Lane, time.Time) bool {
	s := l.nextToFetch()
	if s == nil {
		return false
	}
	var fetched []*sequence // that key's, for each destination that has room
	after, limit := int64(math.MaxInt64), keyRows
	for _, d := range l.destinations {
		if o := d.sequences[s.key]; o != nil && d.hasRoom() && l.needsFetch(o) {
			fetched = append(fetched, o)
			o.fetching = true
			after, limit = min(after, o.readTo), max(limit, 2*d.rowsPerKey())
		}
	}
	l.list(func(ctx context.Context) (Page, error) { return l.queue.NextOf(ctx, s.lane, s.key, after, limit) }, func(p Page, _ time.Duration, err error) {
		for _, o := range fetched {
			// Meanwhile earlier rows may have been dropped from memory. Then these
			// must wait.
			o.fetching = err == nil && o.moreInTable && o.awaits == nil && o.readTo >= after
			o.moreInTable = o.moreInTable && !o.fetching
		}
		for _, row := range p.Rows {
			l.place(row)
		}
		for _, o := range fetched {
			// A full page without a row is one of rows that are held back, as
			// are all that follow.
			if o.fetching && !o.moreInTable && p.More && len(p.Rows) > 0 {
				o.leaveAfter(p.Last)
			}
			o.fetching = false
			l.queueKeyFetch(o)
			o.forgetIfDone()
		}
	})
	return true
}

// nextToFetch picks a sequence that needs a fetch of its key.
func (l *loop) nextToFetch() *sequence {
	for i := range l.destinations {
		d := l.destinations[(l.turn+i)%len(l.destinations)]
		for d.hasRoom() && len(d.fetchQueue) > 0 {
			s := d.fetchQueue[0]
			d.fetchQueue = shift(d.fetchQueue, 1)
			s.inFetchQueue = false
			if l.needsFetch(s) {
				return s
			}
			s.forgetIfDone()
		}
	}
	return nil
}

// readAgain lets a fetch read the rows of a key after a position again, for all
// destinations.
func (l *loop) readAgain(key string, lane Lane, after int64) {
	for _, d := range l.destinations {
		s := d.sequence(key, lane)
		s.awaits = nil
		l.leaveRest(s, after)
	}
}

// leaveRest leaves the rows of a sequence after a position to a fetch of its key.
func (l *loop) leaveRest(s *sequence, after int64) {
	s.leaveAfter(after)
	l.queueKeyFetch(s)
}

// queueKeyFetch puts a sequence in the queue for a fetch of its key if it needs one.
func (l *loop) queueKeyFetch(s *sequence) {
	if !s.inFetchQueue && !s.fetching && l.needsFetch(s) {
		s.inFetchQueue = true
		s.to.fetchQueue = append(s.to.fetchQueue, s)
	}
}

// needsFetch reports whether it is time to read the next rows of a sequence by a fetch
// of its key.
func (l *loop) needsFetch(s *sequence) bool {
	return s.moreInTable && s.awaits == nil && len(s.entries) <= s.to.rowsPerKey()/4 &&
		l.failing[s.key] == 0 && l.ownsLane(s.lane) && s.to.sequences[s.key] == s
}
