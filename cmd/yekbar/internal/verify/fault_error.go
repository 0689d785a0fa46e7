package verify

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
)

// This file has the faults in which a living worker gets an error. The proxy makes most of
// them. A trigger makes the others, because it also reaches into a stored routine.

func loseReply(c commit) fault {
	return func(t *trial, i int) error {
		_, err := t.reachCommit(i, c, proxy.CutAfterReply)
		t.say("The worker sends %s. It succeeds, but the connection breaks before the reply.", c)
		return err
	}
}

func failCommit(c commit) fault {
	return func(t *trial, i int) error {
		_, err := t.reachCommit(i, c, proxy.Fail)
		t.say("The worker sends %s. It fails once, with a transient error, and the transaction is rolled back.", c)
		t.mistake = trustsCommit
		return err
	}
}

func cutCommit(c commit) fault {
	return func(t *trial, i int) error {
		_, err := t.reachCommit(i, c, proxy.CutBefore)
		t.say("The worker sends %s. The connection breaks before the database gets it.", c)
		t.mistake = trustsCommit
		return err
	}
}

// failStatement lets one statement of the clean run fail. do is proxy.Fail or proxy.CutBefore.
func failStatement(s statement, do proxy.Action) fault {
	return func(t *trial, i int) error {
		if err := t.supervise(); err != nil {
			return err
		}
		t.mistake = hidesError

		// If the worker doesn't send the statement, the fault must not hit a later message.
		var tooLate atomic.Bool
		defer tooLate.Store(true)
		matches := func(m proxy.Message) bool { return !tooLate.Load() && kindOf(m.Text) == s.kind }
		armed := t.worker.proxy.Arm(proxy.Fault{Do: do, Pass: s.earlier, On: matches})

		if err := t.publish(t.messages[i]); err != nil {
			return err
		}

		// After the message's last COMMIT, the statement won't come any more.
		commits := t.clean.messages[i].commits
		err := t.until(func() (bool, error) {
			sent := numberCommits(t.traffic.read(nil).commits)
			sentLastCommit := slices.Contains(sent, commits[len(commits)-1])
			return sentLastCommit || isClosed(armed.Fired()), nil
		})
		timedOut := errors.Is(err, errTimeout)
		if err != nil && !timedOut {
			return err
		}

		fired := isClosed(armed.Fired())
		switch {
		case fired && do == proxy.Fail:
			t.say("The worker sends %s. It fails once, with a transient error.", s)
		case fired:
			t.say("The worker sends %s. The connection breaks before the database gets it.", s)
		case timedOut || t.db.names.changedBy(s.text) != "":
			return t.notReached(i, s)
		default:
			// A worker may leave out a statement that changes nothing: it may have a cache.
		}
		return nil
	}
}

// failChange lets the message's first change to a table of the state fail.
func failChange(t *trial, i int) error {
	tables := t.stateTables()
	failed, err := t.raise(i, t.server.transient, tables)
	if err == nil && !failed {
		return notTested(fmt.Sprintf("Message %q changed no table that --state names. Name the tables themselves, not a view.", t.messages[i].ID))
	}
	t.say("Its first change to %s fails once, with a transient error.", strings.Join(tables, " or "))
	return err
}

// violateKey lets the message's first change to a table with another unique key fail, if
// there is such a change.
func violateKey(t *trial, i int) error {
	keys := t.clean.otherKeys
	tables := slices.Sorted(maps.Keys(keys))
	failed, err := t.raise(i, t.server.unique, tables)
	if failed {
		var names []string
		for _, table := range tables {
			names = append(names, fmt.Sprintf("%s (%s)", table, keys[table]))
		}
		t.say("Its first change to a table with another unique key fails once, as if it had violated that key: %s.", strings.Join(names, ", "))
	}
	return err
}

// raise publishes message i, and lets a trigger raise an error at the first change to one of
// the tables. It reports whether there was such a change. All calls in a trial must have
// the same error and tables.
func (t *trial) raise(i int, sqlError string, tables []string) (raised bool, err error) {
	if !t.hasTriggers {
		t.hasTriggers = true
		if err := t.createTriggers(sqlError, tables); err != nil {
			return false, notTested(fmt.Sprintf("The trigger that raises the error can't be created: %v", err))
		}
	}

	if _, err := t.db.ExecContext(t.ctx, t.server.arm); err != nil {
		return false, err
	}
	if err := t.publish(t.messages[i]); err != nil {
		return false, err
	}

	// If the state becomes right without the error, the message has changed none of the tables.
	err = t.until(func() (bool, error) {
		state, err := t.state()
		if err == nil {
			err = t.db.QueryRowContext(t.ctx, t.server.fired).Scan(&raised)
		}
		return raised || slices.Equal(state, t.clean.states[i+1]), err
	})
	if errors.Is(err, errTimeout) {
		err = notTested(fmt.Sprintf("After %v message %q has made no change. If the worker is only slow, raise --timeout.", t.Timeout, t.messages[i].ID))
	}
	return raised, err
}

func (t *trial) createTriggers(sqlError string, tables []string) error {
	if _, err := t.db.ExecContext(t.ctx, fmt.Sprintf(t.server.createFault, sqlError)); err != nil {
		return err
	}

	for _, table := range tables {
		if err := t.db.execEach(t.ctx, t.server.triggers, table); err != nil {
			return err
		}
	}
	return nil
}
