package verify

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/yekbar-go/yekbar/internal/probe/snapshot"
)

// A cleanRun has the results of a trial without faults.
type cleanRun struct {
	states [][]string // states[i] is the state before message i; the last one is the final state
	seen   seen       // at its end

	// These have an entry for each message.
	commits  [][]commit
	kinds    []map[string]bool // of its statements
	failures []int             // how many rows it adds that look like the record of a failure
}

// changes reports whether message i changes the state.
func (c *cleanRun) changes(i int) bool { return !slices.Equal(c.states[i], c.states[i+1]) }

func (c *cleanRun) mostCommits() (n int) {
	for _, commits := range c.commits {
		n = max(n, len(commits))
	}
	return n
}

// runClean makes a clean run. The first one is kept; a later one must have the same states.
func (v *Verifier) runClean(ctx context.Context) error {
	v.Progress("a run without faults")
	c := &cleanRun{}
	err := v.runTrial(ctx, c.record, (*trial).explain)
	if f, ok := errors.AsType[*Failure](err); ok {
		return errors.New("the run without faults failed\n\n" + f.Error())
	}
	if err != nil {
		return err
	}
	if v.clean == nil {
		v.clean = c
	}
	for i, state := range c.states {
		if d := snapshot.Compare(v.clean.states[i], state); !d.Empty() {
			likely := c.seen.blameWipes("--state has a column that a sequence, the clock or chance fills. Leave it out")
			return fmt.Errorf("two runs without faults gave different states\n\n%slikely:    %s", d, likely)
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
	if _, err := t.newFailures(); err != nil {
		return err
	}
	state, err := t.state()
	if err != nil {
		return err
	}
	c.states = append(c.states, state)
	changed, idle := false, t.traffic.read(nil).kinds
	for i, m := range t.messages {
		if err := t.awaitStart(); err != nil {
			return err
		}
		t.traffic.reset(subject{id: m.ID})
		if err := t.publish(m); err != nil {
			return err
		}
		state, err := t.settle(func(s []string) bool { return !slices.Equal(s, c.states[i]) })
		if err != nil {
			return err
		}
		failures, err := t.newFailures()
		if err != nil {
			return err
		}
		seen := t.traffic.read(nil)
		maps.DeleteFunc(seen.kinds, func(kind string, _ bool) bool { return idle[kind] }) // such as polls
		c.kinds, c.failures = append(c.kinds, seen.kinds), append(c.failures, len(failures))
		c.states, c.commits = append(c.states, state), append(c.commits, numberCommits(seen.commits))
		changed = changed || c.changes(i)
	}
	c.seen = t.traffic.read(nil)
	if !changed {
		return &Failure{Problem: "All messages are acknowledged, but none has changed the state.", Likely: unfit}
	}
	return nil
}
