package yekbartest

import (
	"errors"
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/worker"
)

// A Check applies the samples with one kind of fault. Its value is the subtest's name.
//
// [StatementFails] ends the handler's context before each statement in turn. It is skipped
// if no statement gets that context, as with memstore. A context that the handler derives
// can end only at its beginning.
//
// [AnotherOrder] tries some orders, not all. The last message comes first. Of three or more
// with one key, each also passes the one before it.
//
// [AtOnce] is skipped unless the pool has a connection for each sample. It holds the first
// COMMIT for a second, or ten times as long as that handler took. The limit is a quarter of
// Config.Timeout, and at most 10 s. A handler that reads later is not caught. SQLite and
// memstore serialize transactions, so they hide the mistakes that this check looks for.
//
// [InOneBatch] is skipped if the consumer notices state that lasts until COMMIT, and stops
// sharing transactions. It then names that state.
//
// No check compares the order or the delays of messages in the outbox. Their IDs and
// headers count only if Fixture.Describe names them.
type Check string

// The checks, in the order in which they run.
const (
	WithoutFaults  Check = "without faults"    // each message is applied, and the state changes
	CommitFails    Check = "COMMIT fails"      // nothing stays, and another process applies the message
	StatementFails Check = "a statement fails" // each of the handler's statements, in turn
	DeliveredAgain Check = "delivered again"   // after a rollback, after a lost reply to COMMIT, and after success
	AnotherOrder   Check = "another order"     // the last message comes first
	AtOnce         Check = "at once"           // several processes handle the messages and their copies together
	InOneBatch     Check = "in one batch"      // all messages share a transaction
)

type check[Tx any] struct {
	name      Check
	run       func(*trial[Tx]) error
	guarantee string
	likely    string // the usual cause if the messages end in another state
}

func checks[Tx any]() []check[Tx] {
	return []check[Tx]{{
		WithoutFaults, (*trial[Tx]).withoutFaults,
		"Each message is applied.",
		"The sample doesn't fit the rows that Fixture.New has made. If the error is a lock or a timeout, the handler writes through the pool and waits for its own transaction.",
	}, {
		CommitFails, (*trial[Tx]).commitFails,
		"If COMMIT fails, nothing stays, and the next process applies the message.",
		"The state has a value from a sequence, the clock or chance: leave it out of Instance.State, or with Fixture.Describe. Or the handler remembers messages in a global variable: remove that.",
	}, {
		StatementFails, (*trial[Tx]).statementFails,
		"If a statement fails, nothing stays, and the next attempt applies the message.",
		remembers,
	}, {
		DeliveredAgain, (*trial[Tx]).deliveredAgain,
		"A message takes effect once, however often it is delivered.",
		remembers,
	}, {
		AnotherOrder, (*trial[Tx]).anotherOrder,
		"Messages give the same state in every order that Fixture.Order allows.",
		"The last message wins, or needs an earlier one. Set Config.Entity, compare a version or a status in the UPDATE, or return an error until the earlier one is applied. " +
			"An OrderingKey helps only over a broker that keeps its order: then set worker.ByKey in both worker.Config.Order and Fixture.Order.",
	}, {
		AtOnce, (*trial[Tx]).atOnce,
		"Messages that are handled at the same time each take effect once.",
		"The handler relies on rows that another message is changing, such as a count, and its own lock or UPDATE doesn't cover them. First lock a row that both messages share, with FOR UPDATE, or let the UPDATE compute.",
	}, {
		InOneBatch, (*trial[Tx]).inOneBatch,
		"Messages that share a transaction each take effect once.",
		"The handler depends on a transaction of its own: on now(), a setting, a temporary table, or other state that lasts until COMMIT and so passes to the next message. Change that, or leave worker.Config.Batch at 1 and skip this check.",
	}}
}

const (
	remembers     = "The handler remembers a message in memory before COMMIT, and then leaves it out. Remove that: the claim finds duplicates."
	hidesError    = "The handler hides the error of a statement. Return it, also that of rows.Err."
	changesOnce   = "A BatchHandler changes a row only once if several messages name it. Add them up first. Or state of the transaction, such as a setting or a temporary table, passes from one message to the next."
	writesOutside = "The handler writes through the pool, or in a transaction of its own, or calls another service. Write, plan effects and add to the outbox in the transaction that it gets."
)

func (r *trial[Tx]) withoutFaults() error {
	first, err := r.state()
	if err != nil {
		return err
	}
	clean := make([]string, len(r.Messages))
	for i, m := range r.Messages {
		f, id := &fault{}, r.identity(m)
		result, err := r.process.Process(f.in(r.ctx), m)
		switch {
		case errors.Is(err, yekbar.ErrOutside):
			return r.failure(r.describe(m)+" used the pool", writesOutside)
		case r.sharesOutputID(err):
			return r.failure(r.describe(m)+" gave an effect or an outbox message the ID of an earlier one", borrowsID)
		case err != nil:
			return r.failure(fmt.Sprintf("%s failed: %v", r.describe(m), err), r.check.likely)
		case result.Outcome == yekbar.Duplicate:
			return fmt.Errorf("yekbartest: %s is a duplicate: give each sample its own ID, and let Fixture.New make a new database", r.describe(m))
		case r.identity(m) != id:
			return r.failure(r.describe(m)+" has another ID in each delivery", "Config.ID or Config.Scope uses the clock or chance. Take the ID from the message alone.")
		case !f.used.Load() && !result.Ignored:
			return errors.New("yekbartest: Instance.Consumer must use the store that it gets; no fault reaches another one")
		}
		if clean[i], err = r.state(); err != nil {
			return err
		}
	}
	if !slices.ContainsFunc(clean, func(s string) bool { return s != first }) {
		return errors.New("yekbartest: no message changed the state, so no check could fail: let Instance.State read the rows that the handler changes")
	}
	r.clean = clean
	if err := r.checkOutputs(); err != nil {
		return err
	}
	return r.checkEmptyID()
}

func (r *trial[Tx]) commitFails() error {
	failing, err := r.startProcess()
	if err != nil {
		return err
	}
	for i, m := range r.Messages {
		if _, err := r.disturb(failing, m, &fault{beforeCommit: failCommit}); err != nil {
			return err
		}
		if err := r.deliverAndCompare(i, "COMMIT failed, and another process applied "+r.describe(m), m); err != nil {
			return err
		}
	}
	return nil
}

// maxLooks bounds the attempts for one message. Drivers look at the context up to
// about ten times for a statement.
const maxLooks = 1000

func (r *trial[Tx]) statementFails() error {
	tested, complete := false, true
	for i, m := range r.Messages {
		for look := int64(1); look <= maxLooks; look++ {
			f := &fault{endAt: look}
			applied, err := r.disturb(r.process, m, f)
			if err != nil {
				return err
			}
			if !f.contextEnded() {
				break // the handler has no further statement
			}
			tested = true
			if applied || f.hidden.Load() {
				if err := r.compare(r.clean[i], "a statement of "+r.describe(m)+" failed, and the handler returned nil", hidesError); err != nil {
					return err
				}
			}
			complete = complete && look < maxLooks
		}
		if err := r.deliverAndCompare(i, "a statement failed, and the same process got "+r.describe(m)+" again", m); err != nil {
			return err
		}
	}
	switch {
	case !tested:
		return notTested("the handler passes its context to no statement, so none could be made to fail")
	case !complete:
		return notTested("a sample has too many statements to let each one fail; use a smaller one")
	}
	return nil
}

func (r *trial[Tx]) deliveredAgain() error {
	for i, m := range r.Messages {
		if _, err := r.disturb(r.process, m, &fault{beforeCommit: failCommit}); err != nil {
			return err
		}
		_, _ = r.process.Process((&fault{loseReply: true}).in(r.ctx), m) // after an error it is delivered again below
		what := r.describe(m) + " was rolled back, lost the reply to its next COMMIT, and was delivered again"
		if err := r.deliverAndCompare(i, what, r.Messages[:i+1]...); err != nil {
			return err
		}
	}
	return nil
}

func (r *trial[Tx]) inOneBatch() error {
	if len(r.Messages) < 2 {
		return notTested("there is only one sample")
	}
	if r.Order == worker.Strict {
		return notTested("a worker with Strict order makes no batches")
	}
	f := &fault{}
	process := r.process.ProcessBatch
	if r.Order == worker.ByKey {
		process = r.process.ProcessInOrder
	}
	process(f.in(r.ctx), r.Messages) // those that fail are delivered again below
	if !f.apart.Load() {
		r.check.likely = changesOnce
	}
	if err := r.deliverAndCompare(len(r.Messages)-1, "the messages were handled in one batch", r.Messages...); err != nil {
		return err
	}
	if err := r.process.WhyAlone(); err != nil {
		return notTested("the consumer gave each message its own transaction: " + err.Error())
	}
	return nil
}
