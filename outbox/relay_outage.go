package outbox

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// A topic is what a destination remembers about a topic that had an outage. A
// destination can be unavailable for one topic, and take the messages of others: for
// example, a partition has no leader, or one receiver behind a gateway restarts.
type topic struct {
	backoff   backoff // as long as it lasts, the topic is unavailable
	firstLeft int64   // the first row that was left in the table because of that; 0: none
	admitsOne bool    // one more row may come into memory, to try with
	empty     bool    // there is no row in memory to try with

	silentSince time.Time // when the first of the calls began that got no answer; zero: there are none

	// A message that meets outages again and again, while others get through,
	// breaks the receiver itself.
	answered time.Time           // when the last call began that got an answer for others
	outages  map[int64]time.Time // by position: the message's last outage
}

const (
	// After dropAfterFailures failed tries the rows of a topic are dropped from memory.
	// rowsForProbes of them stay, to try with.
	dropAfterFailures, rowsForProbes = 3, 4
)

func (t *topic) unavailable() bool { return t != nil && t.backoff.failures > 0 }

// hasRoom reports whether a row of the topic may come into memory.
func (t *topic) hasRoom() bool { return !t.unavailable() || t.admitsOne }

// accepted is called when a row of the topic has come into memory.
func (t *topic) accepted() { t.admitsOne = false }

// completed is called when the content of such a row has been read.
func (t *topic) completed() {
	if t.empty {
		t.backoff.until = time.Time{} // it is tried at once
	}
	t.empty = false
}

// leave remembers that a row was left in the table.
func (t *topic) leaveRow(position int64) { t.firstLeft = lower(t.firstLeft, position) }

// available reports whether a row may be published now.
func (d *destination) available(row *Row) bool { return !d.topics[row.Message.Topic].unavailable() }

// isOutage reports whether an error is not about the message. A destination
// that is a database has yekbar's errors for that, such as ErrSchema.
func isOutage(err error) bool {
	return err != nil && (errors.Is(err, broker.ErrOutage) || !yekbar.CountsAsAttempt(err) || errors.Is(err, broker.ErrClosed) ||
		errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded))
}

// A topicResult is what one call of Publish tells about a topic.
type topicResult struct {
	answered bool          // some message was confirmed or refused
	outage   error         // the first one; nil: there was none
	pause    time.Duration // that the destination asked for
}

func resultsByTopic(entries []*entry, errs []error) map[string]*topicResult {
	results := map[string]*topicResult{}
	for i, e := range entries {
		r := results[e.Message.Topic]
		if r == nil {
			r = &topicResult{}
			results[e.Message.Topic] = r
		}
		if !isOutage(errs[i]) {
			r.answered = true
			continue
		}
		if r.outage == nil {
			r.outage = errs[i]
		}
		if pause, ok := yekbar.RetryPause(errs[i]); ok {
			r.pause = max(r.pause, pause)
		}
	}
	return results
}

// noteAnswers remembers which topics got an answer in a call that began at that time.
func (l *loop) noteAnswers(d *destination, results map[string]*topicResult, began time.Time) {
	for name, r := range results {
		t := d.topics[name]
		if t == nil && r.outage != nil {
			t = &topic{outages: map[int64]time.Time{}}
			d.topics[name] = t
		}
		switch {
		case t == nil:
		case r.answered:
			l.endOutage(t)
			if began.After(t.answered) {
				t.answered = began
			}
		default:
			l.noteOutage(d, name, t, began, r.outage)
		}
	}
}

// breaksReceiver reports whether an outage counts as a failed attempt of the message.
// It does if the message had an outage before, and others of its topic have got an
// answer since then. together is the number of messages in the call.
func (d *destination) breaksReceiver(e *entry, err error, together int) bool {
	if _, asksForTime := yekbar.RetryPause(err); asksForTime || !yekbar.CountsAsAttempt(err) {
		return false
	}
	// A call that ran out of time says nothing about one of many messages.
	if !errors.Is(err, broker.ErrOutage) && together > 1 {
		return false
	}
	t := d.topics[e.Message.Topic]
	last, again := t.outages[e.Position]
	t.outages[e.Position] = time.Now()
	return again && t.answered.After(last)
}

// updateTopics decides which topics are unavailable after a call.
func (l *loop) updateTopics(d *destination, results map[string]*topicResult, now time.Time) {
	for name, r := range results {
		t := d.topics[name]
		switch {
		case t == nil:
		case r.answered && r.pause == 0:
			l.topicAvailable(d, name, t)
		case !r.answered && t.unavailable() && now.Before(t.backoff.until):
			// The call was running when the outage began.
		default:
			l.topicUnavailable(d, name, t, r, now)
		}
	}
}

func (l *loop) topicUnavailable(d *destination, name string, t *topic, r *topicResult, now time.Time) {
	isDown := !r.answered && !l.health.standstill().Recovering()
	if isDown && d.reported.IsZero() {
		d.reported = now
	}
	if isDown && d.causes.IsNew(r.outage) {
		l.config.Logger.Warn("yekbar/outbox: a destination is unavailable; the relay tries again until it answers, and counts no attempts", "relay", l.config.Name, "destination", d.name, "topic", name, "error", r.outage)
	}
	if t.backoff.failed(now) {
		d.unavailable++
	}
	if r.answered { // it takes some, and asks for time then
		t.backoff.failures = 1
	}
	if until := now.Add(r.pause); until.After(t.backoff.until) {
		t.backoff.until = until
	}
	t.admitsOne = true
	if t.backoff.failures >= dropAfterFailures {
		l.dropTopic(d, name, t)
	}
}

func (l *loop) topicAvailable(d *destination, name string, t *topic) {
	if t.unavailable() {
		t.backoff = backoff{}
		t.admitsOne = false
		t.empty = false
		d.readTopicAgain(t)
		d.unavailable--
		if d.unavailable == 0 && !d.reported.IsZero() {
			l.config.Logger.Info("yekbar/outbox: a destination is available again", "relay", l.config.Name, "destination", d.name, "after", time.Since(d.reported))
			d.reported = time.Time{}
			d.causes = warning.Causes{}
		}
	}
	if len(t.outages) == 0 {
		delete(d.topics, name)
	}
}

// readTopicAgain lets the scan read the rows that were left in the table because
// of a topic.
func (d *destination) readTopicAgain(t *topic) {
	if t.firstLeft == 0 {
		return
	}
	d.rewind(t.firstLeft)
	t.firstLeft = 0
	for _, s := range d.sequences {
		if s.awaits == t {
			s.moreInTable = false
			s.awaits = nil
			s.forgetIfDone()
		}
	}
}

// dropTopic leaves the rows of an unavailable topic in the table, except for
// some to try with.
func (l *loop) dropTopic(d *destination, name string, t *topic) {
	kept := 0
	leaves := func(e *entry) bool {
		if e.Message.Topic != name {
			return false
		}
		kept++
		if kept <= rowsForProbes {
			return false
		}
		t.leaveRow(e.Position)
		return true
	}
	for _, s := range slices.Clone(d.ready) {
		first := s.entries[0]
		if !leaves(first) {
			continue
		}
		l.dropAll(s)
		if s.moreInTable && s.readTo < first.Position {
			l.queueKeyFetch(s) // an earlier row comes first, and the sequence waits for that
			continue
		}
		s.leaveAfter(first.Position - 1)
		s.awaits = t
	}
	d.keyless = slices.DeleteFunc(d.keyless, func(e *entry) bool {
		if !leaves(e) {
			return false
		}
		l.drop(e)
		return true
	})
}

// probe tries one message of each unavailable topic whose pause is over. They
// have a call of their own, which may take as long as a call can.
func (l *loop) probe(d *destination, now time.Time) {
	if d.unavailable == 0 || d.probing {
		return
	}
	due := map[string]*topic{}
	for name, t := range d.topics {
		if t.unavailable() && !now.Before(t.backoff.until) {
			due[name] = t
		}
	}
	if len(due) == 0 {
		return
	}
	entries := l.take(d, d.batch, 1, func(row *Row) bool {
		_, ok := due[row.Message.Topic]
		delete(due, row.Message.Topic)
		return ok
	})
	for _, t := range due { // no row of these is in memory
		if t.empty { // nor has the scan found one: they were discarded, or another relay has them
			l.endOutage(t)
		}
		t.admitsOne, t.empty, t.backoff.until = true, true, now.Add(maxPause)
		d.readTopicAgain(t)
	}
	if len(entries) > 0 {
		d.probing = true
		l.send(d, entries, func() { d.probing = false })
	}
}
