package outbox

import (
	"context"
	"slices"
	"time"
)

// staleAfter is how long a relay trusts a row in its memory. During an outage rows wait there
// for hours, and a person may discard or erase them meanwhile.
const staleAfter = 2 * time.Second

// findGone returns the positions of stale entries that are no longer to be published. It runs
// outside the loop. If the database doesn't answer in time, the entries are published.
func (l *loop) findGone(ctx context.Context, entries []*entry) map[int64]bool {
	var stale []*Row
	gone, fresh := map[int64]bool{}, time.Now().Add(-staleAfter)
	for _, e := range entries {
		if e.readAt.Before(fresh) {
			stale, gone[e.Position] = append(stale, &Row{Position: e.Position, Lane: e.Lane}), true
		}
	}
	if len(stale) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, l.config.Lease/6)
	defer cancel()
	rows, err := l.queue.Read(ctx, stale)
	if err != nil {
		return nil // the loop's own calls report the database
	}
	for _, row := range rows {
		delete(gone, row.Position)
	}
	return gone
}

// callOff forgets the entries that are gone, and lets the others of their call wait again.
func (l *loop) callOff(entries []*entry, gone map[int64]bool) {
	for _, e := range slices.Backward(entries) { // as in published
		l.endPublishing(e)
		if gone[e.Position] || !l.ownsLane(e.Lane) {
			l.abandon(e)
		} else {
			l.putBack(e)
		}
	}
	l.resume(entries)
}
