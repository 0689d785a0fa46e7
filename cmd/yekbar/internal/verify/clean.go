package verify

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/snapshot"
)

// A cleanRun has the results of a trial without faults.
type cleanRun struct {
	states   [][]string // states[i] is the state before message i; the last one is the final state
	messages []cleanMessage
	seen     seen // at its end

	otherKeys   map[string]string // see findOtherKeys
	longestHold time.Duration     // between a delivery and its acknowledgement
	longestLag  time.Duration     // between an acknowledgement and a change
}

// A cleanMessage says what the worker does for a message without faults.
type cleanMessage struct {
	commits    []commit
	statements []statement     // that lead to these commits
	kinds      map[string]bool // of all its statements
	hasID      bool            // one of them had its ID
	rows       []string        // see rowsWithID
	failures   int             // how many rows it adds that look like the record of a failure
}

// changes reports whether message i changes the state.
func (c *cleanRun) changes(i int) bool { return !slices.Equal(c.states[i], c.states[i+1]) }

// changing returns the indexes of the messages that change the state.
func (c *cleanRun) changing() (indexes []int) {
	for i := range c.messages {
		if c.changes(i) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// alike returns the indexes of the messages that take the same path through the worker as
// message i, to judge by their statements. i is one of them.
func (c *cleanRun) alike(i int) (indexes []int) {
	sameKind := func(a, b statement) bool { return a.kind == b.kind }
	for j, m := range c.messages {
		sendsSame := slices.Equal(m.commits, c.messages[i].commits) && slices.EqualFunc(m.statements, c.messages[i].statements, sameKind)
		if sendsSame && c.changes(j) == c.changes(i) {
			indexes = append(indexes, j)
		}
	}
	return indexes
}

func (c *cleanRun) mostCommits() (n int) {
	for _, m := range c.messages {
		n = max(n, len(m.commits))
	}
	return n
}

// sendsID reports whether the worker sends the database the ID of a message.
func (c *cleanRun) sendsID() bool {
	return slices.ContainsFunc(c.messages, func(m cleanMessage) bool { return m.hasID })
}

// runClean makes a clean run. The first one is kept; a later one must have the same states.
func (v *Verifier) runClean(ctx context.Context) error {
	v.Progress("a run without faults")
	c := &cleanRun{}
	err := v.runTrial(ctx, check{}, plan{}, c.record)

	// The Failure is not wrapped, because runCheck would take it for the result of a check.
	if failure, ok := errors.AsType[*Failure](err); ok {
		return errors.New("the run without faults failed\n\n" + failure.Error())
	}
	if err != nil {
		return err
	}

	if v.clean == nil {
		v.clean = c
	}

	for i, state := range c.states {
		if difference := snapshot.Compare(v.clean.states[i], state); !difference.Empty() {
			likely := c.seen.blameWipes("--state has a column that a sequence, the clock or chance fills. Leave it out")
			return fmt.Errorf("two runs without faults gave different states\n\n%slikely:    %s", difference, likely)
		}
	}
	return nil
}

func (c *cleanRun) record(t *trial) error {
	if t.clean != nil {
		// A right worker skips numbers after a fault. If the state shows them, this run
		// must differ too, or the worker would be blamed.
		if err := t.db.execEach(t.ctx, t.server.skipNumbers); err != nil {
			return err
		}
	}
	if err := t.awaitStart(); err != nil {
		return err
	}
	state, err := t.state()
	if err != nil {
		return err
	}
	c.states = append(c.states, state)

	idle := t.traffic.read(nil).kinds
	for i := range t.messages {
		if err := c.recordMessage(t, i, idle); err != nil {
			return err
		}
	}
	c.seen = t.traffic.read(nil)
	if len(c.changing()) == 0 {
		return c.nothingChanged(t)
	}

	c.longestHold = t.foreign.LongestHold
	c.longestLag = t.longestLag
	c.otherKeys, err = t.findOtherKeys(c)
	return err
}

// recordMessage delivers message i. idle has the kinds of statements that the worker also
// sends without a message, such as polls.
func (c *cleanRun) recordMessage(t *trial, i int, idle map[string]bool) (err error) {
	if err := t.awaitStart(); err != nil {
		return err
	}
	t.recorded, err = t.failures()
	if err != nil {
		return err
	}

	t.traffic.reset(subject{id: t.messages[i].ID})
	if err := t.publish(t.messages[i]); err != nil {
		return err
	}

	// The right state is not known yet, so any change ends the wait. A message may also change
	// nothing.
	hasChanged := func(state []string) bool { return !slices.Equal(state, c.states[i]) }
	state, err := t.settle(hasChanged, t.shortWait())
	if errors.Is(err, errTimeout) {
		return t.unacknowledged()
	}
	if err != nil {
		return err
	}

	failures, err := t.newFailures()
	if err != nil {
		return err
	}
	rows, err := t.rowsWithID(i)

	seen := t.traffic.read(nil)
	maps.DeleteFunc(seen.kinds, func(kind string, _ bool) bool { return idle[kind] })

	c.states = append(c.states, state)
	c.messages = append(c.messages, cleanMessage{
		commits:    numberCommits(seen.commits),
		statements: numberStatements(seen.statements),
		kinds:      seen.kinds,
		hasID:      seen.hasID,
		rows:       rows,
		failures:   len(failures),
	})
	return err
}
