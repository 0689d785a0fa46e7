package outbox

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// staleAfter is how long a relay trusts a row in its memory. During an outage rows wait there
// for hours, and a person may discard or erase them meanwhile.
const staleAfter = 2 * time.Second

// findGone returns the positions of stale entries that are no longer to be published. It runs
// outside the loop. If the database doesn't answer in time, the entries are published.
func (l *loop) findGone(ctx context.Context, entries []*entry) map[int64]bool {
	// Each stale row counts as gone, unless Read returns it.
	var stale []*outboxtable.Row
	gone := map[int64]bool{}
	fresh := time.Now().Add(-staleAfter)
	for _, e := range entries {
		if e.readAt.Before(fresh) {
			stale = append(stale, &outboxtable.Row{Position: e.Position, Lane: e.Lane})
			gone[e.Position] = true
		}
	}
	if len(stale) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, l.config.Lease/6)
	defer cancel()
	rows, err := l.queue.Read(ctx, stale)
	if err != nil {
		// The loop's own calls report a database that fails.
		return nil
	}

	for _, row := range rows {
		delete(gone, row.Position)
	}
	return gone
}

// callOff ends a call before Publish. It forgets the entries that are gone, and lets the other
// entries wait again. It goes backwards for the same reason as handleResults.
func (l *loop) callOff(entries []*entry, gone map[int64]bool) {
	for _, e := range slices.Backward(entries) {
		l.endPublishing(e)
		if gone[e.Position] || !l.ownsLane(e.Lane) {
			l.abandon(e)
		} else {
			l.putBack(e)
		}
	}
	l.resume(entries)
}
