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

	// The state is right already, so only a longer wait can show that a copy changes it.
	t.patient = true

	t.schedule = []string{"All messages are applied, and the worker is restarted."}
	if err := t.restart(t.clean.states[last+1]); err != nil {
		return err
	}

	for _, m := range slices.Backward(t.messages) {
		if err := t.publish(m); err != nil {
			return err
		}
	}
	return nil
}

// reachCommit publishes message i, and returns when the fault has happened at its COMMIT.
// If the spare has got the message, the two workers change places.
func (t *trial) reachCommit(i int, c commit, do proxy.Action) (*proxy.Armed, error) {
	if err := t.supervise(); err != nil {
		return nil, err
	}

	// A delayed COMMIT waits until the caller calls Release.
	fault := c.fault(t.db.names, do)
	fault.Delay = 24 * time.Hour

	// The broker may give the message to the worker or to the spare, so both proxies get the
	// fault. It happens only to the first worker that sends such a COMMIT.
	var first atomic.Pointer[worker]
	faults := map[*worker]*proxy.Armed{}
	for _, w := range []*worker{t.worker, t.spare} {
		if w == nil {
			continue
		}
		own := fault
		own.On = func(m proxy.Message) bool {
			if !fault.On(m) {
				return false
			}
			return first.CompareAndSwap(nil, w) || first.Load() == w
		}
		faults[w] = w.proxy.Arm(own)
	}

	if err := t.publish(t.messages[i]); err != nil {
		return nil, err
	}

	var armed *proxy.Armed
	err := t.until(func() (bool, error) {
		armed = faults[first.Load()]
		return armed != nil && isClosed(armed.Fired()), nil
	})
	if errors.Is(err, errTimeout) {
		return armed, t.notReached(i, c)
	}
	if err != nil {
		return armed, err
	}

	if first.Load() == t.spare {
		t.worker, t.spare = t.spare, t.worker
	}
	if armed.Err() != nil {
		return armed, t.notReached(i, c)
	}
	return armed, nil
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

			// The silent connection would keep its locks after the kill.
			defer t.worker.proxy.CutAll()

			// This wait takes seconds. Of the messages that are alike, only the first gets it.
			if do == proxy.SilentBefore && t.clean.alike(i)[0] == i {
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

	begin := time.Now()
	for !olderThan(begin, limit) && wait.For(t.ctx, interval) {
		empty, err := t.brokerIsEmpty()
		if err != nil {
			return err
		}

		// A broker that hides delivered messages looks empty without an acknowledgement, too.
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

		t.traffic.reset(subject{id: m.ID, tables: word.FindAllString(c.changes, -1), kinds: t.clean.messages[i].kinds})
		delayed, err := t.reachCommit(i, c, proxy.Delay)
		if err != nil {
			return err
		}
		defer delayed.Release()

		first := t.worker
		t.say("The worker sends %s. The network delays it, and the worker is killed.", c)
		if err := t.kill(); err != nil {
			return err
		}

		// If the first worker has acknowledged the message already, the second one needs a copy.
		acknowledged, err := t.brokerIsEmpty()
		if err != nil {
			return err
		}
		if acknowledged {
			if err := t.publish(m); err != nil {
				return err
			}
		}

		// The COMMIT is released when the second worker has sent its change. That worker may send
		// none, because it waits for a lock or has seen a duplicate. So patience ends the wait, too.
		patience := time.Second + t.Settle + t.clean.longestHold
		err = t.until(func() (bool, error) {
			second := t.traffic.read(first)
			return olderThan(second.changed, quiet) || olderThan(second.touched, patience), nil
		})
		if errors.Is(err, errTimeout) {
			return notTested(fmt.Sprintf("The second worker sent the database nothing about message %q. If an earlier check is broken, repair that first. If the worker's start waits for the first one's locks, it needs --creates tables, and two of it must be able to run at once.", m.ID))
		}

		t.say("A second worker gets the message and begins to handle it.")
		t.say("The first worker's COMMIT arrives.")
		return err
	}
}
