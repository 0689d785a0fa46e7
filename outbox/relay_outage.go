package outbox

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/run/warning"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// A topic is a destination's record of a topic that had an outage. A destination can be
// unavailable for one topic, and take the messages of other topics: for example, a partition has
// no leader, or one receiver behind a gateway restarts.
//
// An outage goes like this:
//
//  1. A call of Publish neither confirms nor refuses any message of the topic, or asks for a
//     pause. The topic becomes unavailable, and its new rows stay in the table (topicUnavailable).
//  2. After each pause, the relay sends a single message to test the topic (probe).
//  3. If the outage lasts, most of the topic's rows leave memory, to make room for other topics
//     (dropTopic).
//  4. A call gets an answer. The scan goes back to the first row that was left in the table
//     (topicAvailable).
type topic struct {
	backoff   backoff // the topic is unavailable as long as this has failures
	firstLeft int64   // the first row that was left in the table because of the outage; 0: none
	admitsOne bool    // one more row may come into memory, for a probe
	empty     bool    // the last probe found no row in memory

	allowsTrial bool // the last probe found only suspects, so a trial takes its place

	silentSince time.Time // when the first unanswered call began; zero: there is none

	// These fields are for breaksReceiver.
	answered time.Time           // when the last call began that got an answer for the topic
	outages  map[int64]time.Time // the last outage of each message, by position
}

const (
	// dropAfterFailures is how many calls must fail before a topic's rows are dropped from memory.
	dropAfterFailures = 3

	// rowsForProbes is how many rows stay then, for probes. A sequence counts as one row.
	rowsForProbes = 4
)

// unavailable may be called on nil, which stands for a topic without an outage.
func (t *topic) unavailable() bool { return t != nil && t.backoff.failures > 0 }

// hasRoom reports whether a row of the topic may come into memory.
func (t *topic) hasRoom() bool { return !t.unavailable() || t.admitsOne }

// accepted is called when a row of the topic has come into memory.
func (t *topic) accepted() { t.admitsOne = false }

// completed is called when the content of a row of the topic has been read. If the last probe
// had no row to send, the next probe is due at once.
func (t *topic) completed() {
	if t.empty {
		t.backoff.until = time.Time{}
	}
	t.empty = false
}

// leaveRow remembers that a row was left in the table.
func (t *topic) leaveRow(position int64) { t.firstLeft = lower(t.firstLeft, position) }

// available reports whether a row may be published now.
func (d *destination) available(row *outboxtable.Row) bool {
	return !d.topics[row.Message.Topic].unavailable()
}

// isOutage reports whether an error is not the fault of the message. A destination that is a
// database reports an outage with yekbar's errors, such as ErrSchema.
func isOutage(err error) bool {
	if err == nil {
		return false
	}
	return errors.Is(err, broker.ErrOutage) ||
		!yekbar.CountsAsAttempt(err) ||
		errors.Is(err, broker.ErrClosed) ||
		errors.Is(err, context.Canceled) ||
		errors.Is(err, context.DeadlineExceeded)
}

// A topicResult sums up one call of Publish for one topic.
type topicResult struct {
	answered bool          // some message was confirmed or refused
	outage   error         // the first error that is an outage; nil: there was none
	pause    time.Duration // the longest pause that the destination asked for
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

// noteAnswers remembers which topics got an answer in a call, for Health and for breaksReceiver.
// It makes the record of a topic at its first outage.
func (l *loop) noteAnswers(d *destination, results map[string]*topicResult, began time.Time) {
	for name, r := range results {
		t := d.topics[name]
		if t == nil {
			if r.outage == nil {
				continue
			}
			t = &topic{outages: map[int64]time.Time{}}
			d.topics[name] = t
		}

		if !r.answered {
			l.noteOutage(d, name, t, began, r.outage)
			continue
		}

		l.endOutage(t)
		if began.After(t.answered) {
			t.answered = began
		}
	}
}

// breaksReceiver notes an outage of a message, and reports whether the message seems to be the
// cause: it had an outage before, and other messages of its topic have got an answer since then.
// A message that breaks the receiver itself would be repeated for ever.
func (d *destination) breaksReceiver(e *entry, err error, messagesInCall int) bool {
	_, asksForPause := yekbar.RetryPause(err)
	if asksForPause || !yekbar.CountsAsAttempt(err) {
		return false
	}

	// A call that ran out of time says nothing about one of many messages.
	if !errors.Is(err, broker.ErrOutage) && messagesInCall > 1 {
		return false
	}

	t := d.topics[e.Message.Topic]
	lastOutage, hadOutage := t.outages[e.Position]
	t.outages[e.Position] = time.Now()
	return hadOutage && t.answered.After(lastOutage)
}

// forgetOutageOf removes the notes about the outages of a message that is sent or dead.
func (d *destination) forgetOutageOf(e *entry) {
	delete(d.trials.suspects, e.Position)
	if t := d.topics[e.Message.Topic]; t != nil {
		delete(t.outages, e.Position)
	}
}

// updateTopics decides which topics are unavailable after a call.
func (l *loop) updateTopics(d *destination, results map[string]*topicResult, wasTrial bool, now time.Time) {
	for name, r := range results {
		t := d.topics[name]
		if t == nil {
			continue
		}

		// An ordinary call that fails during the pause was already running when the outage began. It
		// doesn't lengthen the pause.
		pausing := t.unavailable() && now.Before(t.backoff.until) && !wasTrial
		if pausing && !r.answered {
			continue
		}

		t.allowsTrial = false
		if r.answered && r.pause == 0 {
			l.topicAvailable(d, name, t)
		} else {
			l.topicUnavailable(d, name, t, r, now)
		}
	}
}

// topicUnavailable pauses a topic until its next probe. It logs each cause of an outage once.
func (l *loop) topicUnavailable(d *destination, name string, t *topic, r *topicResult, now time.Time) {
	isDown := !r.answered && !l.health.standstill().Recovering()
	if isDown && d.reported.IsZero() {
		d.reported = now
	}
	if isDown && d.causes.IsNew(r.outage) {
		l.config.Logger.Warn("yekbar/outbox: a destination is unavailable; the relay tries again until it answers, and counts no attempts",
			"relay", l.config.Name, "destination", d.name, "topic", name, "error", r.outage)
	}

	if first := t.backoff.failed(now); first {
		d.unavailable++
	}
	if r.answered {
		// The destination takes some messages, and then asks for a pause. It is not down, so
		// these failures don't add up.
		t.backoff.failures = 1
	}
	if until := now.Add(r.pause); until.After(t.backoff.until) {
		t.backoff.until = until
	}

	t.admitsOne = true
	if t.backoff.failures >= dropAfterFailures {
		l.dropTopic(d, name, t)
	}

	// A destination that asks for a pause is within reach.
	if isDown && r.pause == 0 && now.Sub(t.silentSince) >= cutOffAfter {
		l.standAside(d)
	}
}

// topicAvailable ends the outage of a topic. Its record stays as long as breaksReceiver needs it.
func (l *loop) topicAvailable(d *destination, name string, t *topic) {
	if t.unavailable() {
		t.backoff = backoff{}
		t.admitsOne = false
		t.empty = false
		d.readTopicAgain(t)

		d.unavailable--
		if d.unavailable == 0 && !d.reported.IsZero() {
			l.config.Logger.Info("yekbar/outbox: a destination is available again",
				"relay", l.config.Name, "destination", d.name, "after", time.Since(d.reported))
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

	// The scan would skip the rows of a sequence that still has moreInTable set.
	for _, s := range d.sequences {
		if s.awaits == t {
			s.moreInTable = false
			s.awaits = nil
			s.forgetIfDone()
		}
	}
}

// dropTopic drops the rows of an unavailable topic from memory, except for its suspects, and a few
// for probes.
func (l *loop) dropTopic(d *destination, name string, t *topic) {
	seen := 0
	isSurplus := func(e *entry) bool {
		if e.Message.Topic != name || d.trials.has(e.Row) {
			return false
		}
		seen++
		return seen > rowsForProbes
	}

	// The list is cloned because dropAll removes sequences from it.
	for _, s := range slices.Clone(d.ready) {
		first := s.entries[0]
		if !isSurplus(first) {
			continue
		}
		t.leaveRow(first.Position)
		l.dropAll(s)

		// If the table may have an earlier row of the key, that row comes first. Then the sequence
		// waits for a key fetch, and not for the topic.
		if s.moreInTable && s.readTo < first.Position {
			l.queueKeyFetch(s)
			continue
		}
		s.leaveAfter(first.Position - 1)
		s.awaits = t
	}

	d.keyless = slices.DeleteFunc(d.keyless, func(e *entry) bool {
		if !isSurplus(e) {
			return false
		}
		t.leaveRow(e.Position)
		l.drop(e)
		return true
	})
}

// probe sends one message of each unavailable topic whose pause is over. These messages share a
// call of their own, with the usual time limit. It can start even if RelayConfig.InFlight is reached.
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

	// Each topic is removed from due with its first row, so it gets only one.
	const perKey = 1
	entries := l.take(d, d.batch, perKey, func(row *outboxtable.Row) bool {
		if d.trials.has(row) {
			return false
		}
		_, ok := due[row.Message.Topic]
		delete(due, row.Message.Topic)
		return ok
	})

	// The outage of a topic goes on while a suspect waits for it. Its trial tests the topic.
	for _, row := range l.waitingSuspects(d) {
		if t := due[row.Message.Topic]; t != nil {
			t.allowsTrial = true
			t.empty = false
		}
	}

	// The remaining topics got no row from memory, so the scan must find a row for each.
	for _, t := range due {
		if t.empty {
			// The scan has found none since the last probe. The rows were discarded, or another
			// relay has them.
			l.endOutage(t)
		}
		t.admitsOne = true
		t.empty = true
		t.backoff.until = now.Add(maxPause)
		d.readTopicAgain(t)
	}

	if len(entries) > 0 {
		d.probing = true
		l.send(d, &publishCall{entries: entries}, func() { d.probing = false })
	}
}
