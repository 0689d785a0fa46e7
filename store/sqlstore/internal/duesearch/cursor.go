package duesearch

import (
	"time"

	"github.com/yekbar-go/yekbar/internal/records/headstart"
)

// usualCommit is how long most transactions take from planning an effect to COMMIT. A cursor
// keeps this distance from the places at which new messages appear.
const usualCommit = 250 * time.Millisecond

// headStarts says how long before the present a new message may be due.
var headStarts = [...]time.Duration{0, headstart.Short, headstart.Long}

// A dueCursor says how far a search has come in the due times. The zero value is at the oldest.
//
// New messages appear at the present, and at each head start before it. So the cursor has one
// time for each of headStarts, which never passes that place. At 12:00, an idle search reads:
//
//	 9:59:59 to 10:00   a window, from cursor[2]
//	10:59:59 to 11:00   a window, from cursor[1]
//	11:59:59 to now     from cursor[0]
type dueCursor [len(headStarts)]time.Time

// after returns the time after which nothing is passed.
func (c *dueCursor) after() time.Time { return c[0] }

// windows returns the due times before after that are not passed. They don't overlap.
func (c *dueCursor) windows(now time.Time) (windows []Window) {
	if c[len(c)-1].Equal(c[0]) {
		return nil
	}

	for i := 1; i < len(c); i++ {
		end := now.Add(-headStarts[i] + usualCommit) // the database reads a little later than now
		windows = append(windows, Window{From: c[i], To: earlier(end, c[i-1])})
	}
	return windows
}

// pass moves the cursor behind a due time. Everything up to that time was read at now.
func (c *dueCursor) pass(due, now time.Time) {
	for i, headStart := range headStarts {
		to := due
		if place := now.Add(-headStart); headStart > 0 && due.After(place) {
			to = place.Add(-usualCommit)
		}
		if to.After(c[i]) {
			c[i] = to
		}
	}
}

// approach is pass, but stays usualCommit away from all new messages.
func (c *dueCursor) approach(due, now time.Time) {
	for i, headStart := range headStarts {
		if to := earlier(due, now.Add(-headStart-usualCommit)); to.After(c[i]) {
			c[i] = to
		}
	}
}

// backTo moves the cursor in front of all messages that were written since a time.
func (c *dueCursor) backTo(written time.Time) {
	if written.Before(time.Unix(0, 0)) { // the database's time was not known yet
		*c = dueCursor{}
		return
	}

	for i, headStart := range headStarts {
		c[i] = earlier(c[i], written.Add(-headStart))
	}
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// A serverClock estimates the database's time from its last answer. The database has read its
// clock at some moment between askedAt and heardAt.
type serverClock struct{ said, askedAt, heardAt time.Time }

// set notes an answer that has just come. It ignores the zero time.
func (c *serverClock) set(said, askedAt time.Time) {
	if !said.IsZero() {
		*c = serverClock{said: said, askedAt: askedAt, heardAt: time.Now()}
	}
}

// atLeast and atMost convert a time of this process. They return the zero time before the first answer.
func (c *serverClock) atLeast(local time.Time) time.Time { return c.plus(local.Sub(c.heardAt)) }
func (c *serverClock) atMost(local time.Time) time.Time  { return c.plus(local.Sub(c.askedAt)) }

func (c *serverClock) plus(d time.Duration) time.Time {
	if c.said.IsZero() {
		return time.Time{}
	}
	return c.said.Add(d).Truncate(time.Microsecond)
}
