package outbox

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// One message may break a connection, or the receiver itself. That looks like an outage, and the
// messages that travel with it fail too. So a message that may be the cause becomes a suspect. A
// suspect is sent only in a trial, which is a call of Publish without ordinary messages. One trial
// runs at a time.
//
//   - A message on which the server has hung up (broker.ErrHungUp) is a suspect. No other call of
//     the destination runs during its trial. See isRefused.
//   - A message that meets outages while others of its topic get through is a suspect. See
//     outageCounts.

const (
	// hangUpsToBlame is how often the server must hang up on a message alone before that counts as
	// an attempt. A trial may meet a restart of the server, or a stale connection.
	hangUpsToBlame = 3

	// largeMessage is a size, in bytes, below which no server refuses a message for its size.
	largeMessage = 32 << 10

	// A trial gets one more suspect for each passesPerStep suspects that have passed in a row. A real
	// outage can make thousands of suspects, which would take too long one by one.
	passesPerStep = 16
)

// A suspect is a destination's record of a message that is sent only in trials.
type suspect struct {
	size        int       // in bytes
	failedAt    time.Time // its last failure
	firstHangUp time.Time // zero: the server has not hung up on it
	loneHangUps int       // how often the server has done so in a trial without other suspects
}

func (s *suspect) hadHangUp() bool { return !s.firstHangUp.IsZero() }

// trials has what a destination knows about its suspects.
type trials struct {
	suspects map[int64]*suspect // by position
	running  bool
	reserved bool    // no other call may start, because a trial runs or waits for the running calls
	backoff  backoff // after failed trials; a confirmation ends it
	passed   int     // how many suspects were confirmed since the last one failed

	lastWasConfirmed bool      // the last message of the destination's last call
	confirmedAt      time.Time // when the last call began in which a message was confirmed
	largestConfirmed int       // in bytes
}

func (t *trials) has(row *outboxtable.Row) bool { return t.suspects[row.Position] != nil }

// suspect notes the failure of a message, and makes it a suspect if it is none yet.
func (t *trials) suspect(e *entry, err error) *suspect {
	s := t.suspects[e.Position]
	if s == nil {
		s = &suspect{size: e.Size}
		t.suspects[e.Position] = s
	}

	s.failedAt = time.Now()
	if !s.hadHangUp() && errors.Is(err, broker.ErrHungUp) {
		s.firstHangUp = s.failedAt
	}
	t.passed = 0
	return s
}

// noteCall remembers what a call shows about the server, after its messages were judged.
func (t *trials) noteCall(c *publishCall) {
	for i, err := range c.errs {
		if err != nil {
			continue
		}
		t.largestConfirmed = max(t.largestConfirmed, c.entries[i].Size)
		if c.began.After(t.confirmedAt) {
			t.confirmedAt = c.began
		}
		if c.isTrial {
			t.passed++
		}
	}

	last := c.errs[len(c.errs)-1]
	t.lastWasConfirmed = last == nil
	switch {
	case !isOutage(last):
		t.backoff = backoff{}
	case c.isTrial && errors.Is(last, broker.ErrHungUp):
		// The hang-ups of a message must be so far apart that no short fault explains them all.
		t.backoff.until = time.Now().Add(maxPause)
	case c.isTrial:
		t.backoff.failed(time.Now())
	}
}

// isRefused notes a hang-up on the only message of a trial. It reports whether that is how the
// server refuses this message.
func (t *trials) isRefused(e *entry, err error) bool {
	s := t.suspect(e, err)
	s.loneHangUps++
	if s.loneHangUps < hangUpsToBlame {
		return false
	}

	// A server that hangs up on every message has an outage. So if it has hung up on several
	// messages, something must set each of them apart.
	hungUp := 0
	allStandOut := true
	for _, other := range t.suspects {
		if other.hadHangUp() {
			hungUp++
			allStandOut = allStandOut && t.standsOut(other)
		}
	}
	return hungUp == 1 || allStandOut
}

// standsOut reports whether another message has passed since the server first hung up on a suspect,
// or the suspect may be too large.
func (t *trials) standsOut(s *suspect) bool {
	return t.confirmedAt.After(s.firstHangUp) || s.size > max(t.largestConfirmed, largeMessage)
}

// errRefused replaces the error of a message that isRefused. It doesn't wrap it, because it is no
// outage.
func errRefused(e *entry, hangUp error) error {
	return fmt.Errorf("the server hangs up whenever it gets this message of %d bytes; check its log, and its limits for sizes, topics and headers: %s", e.Size, hangUp.Error())
}

// outageCounts reports whether the outage of message i of a call costs it an attempt. If the message
// may be the cause, it becomes a suspect.
func (l *loop) outageCounts(d *destination, c *publishCall, i int) bool {
	e := c.entries[i]
	err := c.errs[i]
	if errors.Is(err, broker.ErrHungUp) {
		d.trials.suspect(e, err)
		return false
	}

	breaks := d.breaksReceiver(e, err, len(c.entries))
	if c.isTrial {
		// After another failure, the publisher may still be reconnecting.
		d.trials.suspect(e, err)
		return breaks && len(c.entries) == 1 && d.trials.lastWasConfirmed
	}
	if !breaks {
		return false
	}

	// If a later message of the call has passed, no broken connection has made this one fail. Even
	// so, only a trial can make it dead.
	isLastAttempt := e.Attempts+1 >= l.config.MaxAttempts
	if slices.Contains(c.errs[i+1:], nil) && !isLastAttempt {
		return true
	}
	d.trials.suspect(e, err)
	return false
}

// startTrial starts a trial if one is due, or reserves the destination for it.
func (l *loop) startTrial(d *destination, now time.Time) {
	t := &d.trials
	if t.running {
		return
	}
	t.reserved = false
	if now.Before(t.backoff.until) {
		return
	}

	isDue := func(row *outboxtable.Row) bool {
		return t.has(row) && (d.available(row) || d.topics[row.Message.Topic].allowsTrial)
	}
	due := slices.DeleteFunc(l.waitingSuspects(d), func(row *outboxtable.Row) bool { return !isDue(row) })
	if len(due) == 0 {
		return
	}

	t.reserved = slices.ContainsFunc(due, func(row *outboxtable.Row) bool { return t.suspects[row.Position].hadHangUp() })
	if t.reserved && d.calls > 0 {
		return
	}

	const perKey = 1
	entries := l.take(d, min(1+t.passed/passesPerStep, d.batch), perKey, isDue)
	t.running = true
	l.send(d, &publishCall{entries: entries, isTrial: true}, func() { t.running = false })
}

// waitingSuspects returns the suspects that a call of Publish can take now. It forgets those that
// are long overdue: they were discarded, or another relay has sent them.
func (l *loop) waitingSuspects(d *destination) (rows []*outboxtable.Row) {
	t := &d.trials
	anyInMemory := false
	for position, s := range t.suspects {
		switch {
		case l.entries[position] != nil:
			anyInMemory = true
		case time.Since(s.failedAt) > 2*l.config.Backoff.Max+time.Minute:
			delete(t.suspects, position)
		}
	}
	if !anyInMemory {
		return nil
	}

	for _, s := range d.ready {
		if first := s.entries[0].Row; t.has(first) {
			rows = append(rows, first)
		}
	}
	for _, e := range d.keyless {
		if t.has(e.Row) {
			rows = append(rows, e.Row)
		}
	}
	return rows
}
