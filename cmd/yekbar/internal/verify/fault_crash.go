package verify

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// This file has the faults in which a worker is killed. fault_error.go has the others.

// publishCopies publishes the last message, and then copies of all. A new worker gets the
// copies, so that its memory doesn't help.
func publishCopies(t *trial, last int) error {
	if err := t.publish(t.messages[last]); err != nil {
		return err
	}
	if err := t.judge(last); err != nil {
		return err
	}

	t.schedule = []string{"All messages are applied, and the worker is restarted."}
	t.patient = true // the state is right already, so only time can show a late change
	err := t.restart(t.clean.states[last+1])
	for _, m := range slices.Backward(t.messages) {
		if err == nil {
			err = t.publish(m)
		}
	}
	return err
}

// reachCommit publishes message i, and returns when the fault has happened at its COMMIT.
// If the spare has got the message, the two workers change places.
func (t *trial) reachCommit(i int, c commit, do proxy.Action) (*proxy.Armed, error) {
	if err := t.supervise(); err != nil {
		return nil, err
	}
	fault := c.fault(t.db.names, do)
	fault.Delay = 24 * time.Hour // until Release
	// The fault happens once, to the worker that comes first.
	var first atomic.Pointer[worker]
	faults := map[*worker]*proxy.Armed{}
	for _, w := range []*worker{t.worker, t.spare} {
		if w != nil {
			own := fault
			own.On = func(m proxy.Message) bool { return fault.On(m) && (first.CompareAndSwap(nil, w) || first.Load() == w) }
			faults[w] = w.proxy.Arm(own)
		}
	}
	if err := t.publish(t.messages[i]); err != nil {
		return nil, err
	}
	var armed *proxy.Armed
	err := t.until(func() (bool, error) {
		armed = faults[first.Load()]
		return armed != nil && isClosed(armed.Fired()), nil
	})
	if err == nil && first.Load() == t.spare {
		t.worker, t.spare = t.spare, t.worker
	}
	if errors.Is(err, errTimeout) || (err == nil && armed.Err() != nil) {
		err = t.notReached(i, c)
	}
	return armed, err
}

func (t *trial) notReached(i int, point fmt.Stringer) error {
	return notTested(fmt.Sprintf("With message %q the worker didn't come to %s, as it did without faults. If it is only slow, raise --timeout.", t.messages[i].ID, point))
}

// killAt kills the worker at a COMMIT. when completes the sentence of the schedule.
func killAt(do proxy.Action, when string) func(commit) fault {
	return func(c commit) fault {
		return func(t *trial, i int) error {
			if _, err := t.reachCommit(i, c, do); err != nil {
				return err
			}
			defer t.worker.proxy.CutAll()                             // the silent connection would keep its locks
			if do == proxy.SilentBefore && t.clean.alike(i)[0] == i { // once is enough for messages that are alike
				if err := t.awaitEarlyAcknowledgement(); err != nil {
					return err
				}
			}
			t.say("The worker is killed %s %s.", when, c)
			t.say("Another worker starts.")
			return t.kill()
		}
	}
}

// autoCommit is a little more than the 5 s after which Kafka's clients, by default, commit
// offsets by themselves.
const autoCommit = 6 * time.Second

// awaitEarlyAcknowledgement gives a worker time to acknowledge a message whose COMMIT hangs.
func (t *trial) awaitEarlyAcknowledgement() error {
	limit := t.Settle
	if t.foreign.ByOffset {
		limit += autoCommit
	}
	for begin := time.Now(); !olderThan(begin, limit) && wait.For(t.ctx, interval); {
		empty, err := t.brokerIsEmpty()
		if err != nil {
			return err
		}
		if empty && !t.foreign.HidesDelivered {
			t.say("The message is acknowledged while a COMMIT is still open.")
			if t.foreign.ByOffset {
				t.mistake = tooEarly + " On Kafka, switch the automatic commit of offsets off."
			}
			return nil
		}
	}
	return t.ctx.Err()
}

// kill sends SIGKILL. Before that, an acknowledgement that is on its way has time to arrive.
func (t *trial) kill() error {
	wait.For(t.ctx, quiet)
	return t.endWorker(0)
}

// overlapWorkers keeps a transaction open while a second worker has its message. It kills
// the first worker, because only then does every broker give the message to another.
func overlapWorkers(c commit) fault {
	return func(t *trial, i int) error {
		m := t.messages[i]
		if err := t.startSpare(); err != nil {
			return err
		}
		t.traffic.reset(subject{m.ID, word.FindAllString(c.changes, -1), t.clean.messages[i].kinds})
		held, err := t.reachCommit(i, c, proxy.Delay)
		if err != nil {
			return err
		}
		defer held.Release()

		first := t.worker
		t.say("The worker sends %s. The network delays it, and the worker is killed.", c)
		if err := t.kill(); err != nil {
			return err
		}
		acknowledged, err := t.brokerIsEmpty()
		if err == nil && acknowledged {
			err = t.publish(m)
		}
		if err != nil {
			return err
		}

		// A second worker that changes nothing waits for a lock, or has seen a duplicate.
		patience := time.Second + t.Settle + t.clean.longestHold
		err = t.until(func() (bool, error) {
			seen := t.traffic.read(first)
			return olderThan(seen.changed, quiet) || olderThan(seen.touched, patience), nil
		})
		if errors.Is(err, errTimeout) {
			return notTested(fmt.Sprintf("The second worker sent the database nothing about message %q. If an earlier check is broken, repair that first. If the worker's start waits for the first one's locks, it needs --creates tables, and two of it must be able to run at once.", m.ID))
		}
		t.say("A second worker gets the message and begins to handle it.")
		t.say("The first worker's COMMIT arrives.")
		return err
	}
}
