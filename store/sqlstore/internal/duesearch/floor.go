package duesearch

import (
	"time"

	"github.com/yekbar-go/yekbar"
)

// A dueFloor lets a count of parked messages skip the leftovers that the search skips. Such a
// count lacks only very late commits, and only for as long as TakeDue misses them too.
type dueFloor struct {
	due     time.Time // no message is due until then
	expires time.Time // a search that nobody calls any more, as in a pause, must not hide messages
}

// newFloor returns nil unless the search skips leftovers.
func (s *Search) newFloor() *dueFloor {
	if !s.leftovers.many() {
		return nil
	}

	cursor := s.cursor
	cursor.backTo(s.recent.last.Add(-lateCommit))
	due := cursor.after()
	if s.hasHeadStarts.Load() {
		due = cursor[len(cursor)-1]
	}

	if s.passed > 0 { // blocked messages count too
		due = earlier(due, s.firstPassed.Add(-time.Microsecond))
	}
	return &dueFloor{due: due, expires: s.restUntil}
}

// FloorFor returns the due time after which a count may begin, or the zero time.
func (d *Searches) FloorFor(f yekbar.HeldFilter) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()

	search := d.byConsumer[f.Consumer]
	if search == nil || f.State != yekbar.StateParked || f.MessageID != "" {
		return time.Time{}
	}
	if floor := search.floor.Load(); floor != nil && time.Now().Before(floor.expires) {
		return floor.due
	}
	return time.Time{}
}
