package verify

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/snapshot"
)

// This file decides what a message's outcome means. It must not take "later" for "never". So
// a missing change gets the whole time of --timeout. If the worker may still make the change
// after that, the Failure is doubtful, and the check is not tested.

// play delivers each message, with its fault if the plan has one.
func (t *trial) play() error {
	t.patient = t.clean.mostCommits() > 1 // the worker may store a message first, and apply it later
	for i, m := range t.messages {
		t.schedule = nil
		t.mistake = ""
		t.exitsLeft = maxExits
		err := t.awaitStart()
		if err == nil && t.check.raisesErrors {
			t.recorded, err = t.failures()
		}
		if err != nil {
			return err
		}

		t.traffic.reset(subject{id: m.ID})
		if fault := t.plan.faults[i]; fault != nil {
			err = fault(t, i)
		} else {
			err = t.publish(m)
		}
		if err == nil {
			err = t.judge(i)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// judge waits for the outcome of message i. It returns nil if the state is that of the clean
// run, and otherwise a setAside or a *Failure.
func (t *trial) judge(i int) error {
	isRight := func(state []string) bool { return slices.Equal(state, t.clean.states[i+1]) }
	found, err := t.settle(isRight, max(t.Settle, t.afterChange()))

	// The message is acknowledged, but the worker may still make its change.
	mayBeLate := err == nil && !isRight(found) && t.mayBecomeRight(i, found)
	if mayBeLate {
		// If the worker is known to record its failures, such a record saves the long wait.
		if t.Failures != "" || t.setsAside {
			if err := t.findSetAside(i, found); err != nil {
				return err
			}
		}

		t.Progress(fmt.Sprintf("%s: the state is wrong; giving the worker %v more", t.check.name, t.longWait()))
		found, err = t.settle(isRight, t.longWait())
	}

	timedOut := errors.Is(err, errTimeout)
	if err != nil && !timedOut {
		return err
	}

	switch {
	case isRight(found) && !timedOut:
		return nil
	case !isRight(found) && !t.mayBecomeRight(i, found):
		return t.wrongState(i, found)
	case timedOut:
		return t.judgeUnacknowledged(i, found)
	}

	// The message is acknowledged, and the state is still wrong after the long wait.
	if err := t.findSetAside(i, found); err != nil {
		return err
	}
	return t.doubtIfStored(i, t.wrongState(i, found))
}

// mayBecomeRight reports whether a wrong state may be one on the way to the right one. After
// an error, a worker may note in the state that it will try again.
func (t *trial) mayBecomeRight(i int, state []string) bool {
	hasSteps := len(t.clean.messages[i].commits) > 1 || t.check.raisesErrors
	return hasSteps || slices.Equal(state, t.clean.states[i])
}

func (t *trial) wrongState(i int, found []string) *Failure {
	f := &Failure{
		Problem:    "The state is not the same as without the fault.",
		Difference: snapshot.Compare(t.clean.states[i+1], found),
		Likely:     t.check.wrong,
	}
	if slices.Equal(found, t.clean.states[i]) {
		f.Problem = fmt.Sprintf("Message %q is acknowledged, and its change is missing. If the worker makes it more than %v later, raise --timeout.", t.messages[i].ID, t.Timeout)
		f.Likely = cmp.Or(t.mistake, t.check.lost)
	}
	if !t.clean.sendsID() {
		f.Likely += " The worker never sends the database the sample's ID. A mark in Redis or in memory can't be committed with the change, and an ID that the broker gives is another one in a copy."
	}
	return f
}

// judgeUnacknowledged judges a message that the broker still has after the time of --timeout.
func (t *trial) judgeUnacknowledged(i int, found []string) error {
	f := t.unacknowledged()
	if t.check.kills {
		f.Likely = notResumed
		if t.foreign.KeepsLeases {
			f.doubt = "The killed worker may have hidden the message for longer. If it sets its own visibility timeout, raise --timeout beyond that."
		}
	}
	if !t.check.raisesErrors {
		return t.doubtIfStored(i, f)
	}

	changeIsMissing := t.clean.changes(i) && slices.Equal(found, t.clean.states[i])
	if t.foreign.ByOffset && changeIsMissing {
		if err := t.findSkip(i); err != nil {
			return err
		}
	}
	f.doubt = "The worker has not finished the message after the error. If it tries again later, raise --timeout."
	return f
}

// findSkip returns a Failure if a Kafka worker has left message i behind. Such a worker
// loses the message when it commits the offset of the next one.
func (t *trial) findSkip(i int) error {
	// The test needs a later message. After the last message, a copy of the first one serves.
	var next yekbar.Message
	var expected []string
	switch {
	case i+1 < len(t.messages):
		next = t.messages[i+1]
		expected = t.clean.states[i+2]
	case i > 0:
		next = t.messages[0]
		expected = t.clean.states[i+1]
	default:
		return nil
	}

	// With the same key, it goes to the same partition.
	next.OrderingKey = t.messages[i].OrderingKey
	t.say("The worker doesn't try again for %v.", t.Timeout)
	if err := t.publish(next); err != nil {
		return err
	}

	begin := time.Now()
	acknowledged := false
	err := t.watch(func() (_ bool, err error) {
		acknowledged, err = t.brokerIsEmpty()
		return acknowledged || olderThan(begin, t.shortWait()), err
	})
	if err != nil || !acknowledged {
		return err
	}

	found, err := t.state()
	if err != nil || slices.Equal(found, expected) {
		return err
	}
	return &Failure{
		Problem:    fmt.Sprintf("The worker has committed an offset after message %q, whose change is missing.", t.messages[i].ID),
		Difference: snapshot.Compare(expected, found),
		Likely:     "The worker goes on with the next message after an error. On Kafka, an offset acknowledges all earlier messages too. Try the same message again, or end the worker.",
	}
}

// doubtIfStored returns f. It is doubtful if the worker may make the change even later: a
// row with the message's ID doesn't look finished, and the worker keeps using that table.
func (t *trial) doubtIfStored(i int, f *Failure) error {
	rows, err := t.rowsWithID(i)
	if err != nil {
		return err
	}
	for _, row := range rows {
		table := tableOf(row)
		looksFinished := slices.Contains(t.clean.messages[i].rows, row)
		if !looksFinished && time.Since(t.traffic.lastUse(table)) < t.longWait()/2 {
			f.doubt = fmt.Sprintf("The worker has stored the message in %s, and keeps reading that table. If it makes the change later, raise --timeout.", table)
		}
	}
	return f
}

var timestamp = regexp.MustCompile(`\d{4}-\d\d-\d\d[T ][\d:.+Z-]+`)

// rowsWithID returns the rows of all tables that have the ID of message i, without their timestamps.
func (t *trial) rowsWithID(i int) (found []string, err error) {
	rows, err := t.allRows()
	for _, row := range rows {
		if strings.Contains(row, t.messages[i].ID) {
			found = append(found, timestamp.ReplaceAllString(row, ""))
		}
	}
	return found, err
}
