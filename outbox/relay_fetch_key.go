package outbox

import (
	"context"
	"math"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// keyRows is the smallest page of a key fetch. Some of its rows may be for other destinations.
const keyRows = 100

// fetchKey starts a key fetch: it lists the rows of one ordering key that were left in the table.
func (l *loop) fetchKey([]outboxtable.Lane, time.Time) (started bool) {
	next := l.nextToFetch()
	if next == nil {
		return false
	}

	// A key can have a sequence for each destination. One query serves all that need rows.
	var sequences []*sequence
	after := int64(math.MaxInt64)
	limit := keyRows
	for _, d := range l.destinations {
		s := d.sequences[next.key]
		needsRows := s != nil && d.hasRoom() && l.needsFetch(s)
		if needsRows {
			sequences = append(sequences, s)
			s.fetching = true
			after = min(after, s.readTo)
			limit = max(limit, 2*d.rowsPerKey())
		}
	}

	query := func(ctx context.Context) (outboxtable.Page, error) {
		return l.queue.NextOf(ctx, next.lane, next.key, after, limit)
	}
	l.list(query, func(p outboxtable.Page, _ time.Duration, err error) {
		l.placeKeyRows(sequences, p, after, err)
	})
	return true
}

// placeKeyRows places the page that a key fetch has listed after a position. err is the error of
// the fetch.
func (l *loop) placeKeyRows(sequences []*sequence, p outboxtable.Page, after int64, err error) {
	// Earlier rows may have been dropped from memory during the query. Then the page no longer
	// continues the sequence, and its rows must wait.
	for _, s := range sequences {
		pageContinues := s.moreInTable && s.awaits == nil && s.readTo >= after
		s.fetching = err == nil && pageContinues
		if s.fetching {
			s.moreInTable = false
		}
	}

	// If a sequence can't take a row, place sets moreInTable again.
	for _, row := range p.Rows {
		l.place(row)
	}

	// If a page has More but no rows, the query met only rows that are held back. All later rows
	// of the key are held back too, so another page is of no use.
	hasNextPage := p.More && len(p.Rows) > 0
	for _, s := range sequences {
		tookWholePage := s.fetching && !s.moreInTable
		if tookWholePage && hasNextPage {
			s.leaveAfter(p.Last)
		}
		s.fetching = false
		l.queueKeyFetch(s)
		s.forgetIfDone()
	}
}

// nextToFetch takes the next sequence from the queues that still needs a key fetch, or returns nil.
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

// readAgain asks for a key fetch of the rows after a position, for all destinations.
func (l *loop) readAgain(key string, lane outboxtable.Lane, after int64) {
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

// queueKeyFetch puts a sequence into its destination's fetchQueue, if it needs a key fetch.
func (l *loop) queueKeyFetch(s *sequence) {
	if s.inFetchQueue || s.fetching {
		return
	}
	if l.needsFetch(s) {
		s.inFetchQueue = true
		s.to.fetchQueue = append(s.to.fetchQueue, s)
	}
}

// needsFetch reports whether it is time for a key fetch of the sequence's next rows.
func (l *loop) needsFetch(s *sequence) bool {
	if !s.moreInTable || s.awaits != nil {
		return false
	}
	if runsLow := len(s.entries) <= s.to.rowsPerKey()/4; !runsLow {
		return false
	}

	mayPublish := l.failing[s.key] == 0 && l.ownsLane(s.lane)
	return mayPublish && s.isCurrent()
}
