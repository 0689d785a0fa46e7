package writeback

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
)

// A Cause says why a transaction must run again.
type Cause uint8

const (
	None       Cause = iota
	OtherNeed        // a message needs another transaction
	Conflict         // another transaction has changed the same rows
	Deadlock         // the database has ended it, because transactions waited for each other
	GaveWay          // after a deadlock of others, too many transactions were running
	HiddenRows       // a unique key has shown a row that the handler's reads may have missed
)

// AllMessages is the Verdict.Message of a handler that gets all messages of its transaction at once.
const AllMessages = -1

// A Verdict says whether a transaction must run again.
type Verdict struct {
	Cause   Cause
	Need    Need // for OtherNeed
	Message int  // for OtherNeed: the argument of BeginMessage, or AllMessages
}

// A plan describes a transaction that is about to begin.
type plan struct {
	*Protector
	level Level
	batch bool

	// sawHiddenRows says that an earlier transaction has ended with HiddenRows. If the handler
	// violates a unique key again, that is its own business.
	sawHiddenRows bool
}

// A Watch follows the statements of one transaction. The consumer owns it, and the store finds it
// with [From]. It does nothing unless the store calls Connect, so a store need not know of it.
//
// It is safe for concurrent use.
type Watch struct {
	ctx  watchContext
	plan plan

	mu         sync.Mutex
	connected  bool
	protection Protection
	early      []Use // the handler has sent them to a pool before the transaction began

	// These fields are about the current message.
	message int
	history history
	finding finding
	failure error

	changed       names // in a batch, the tables that the messages have changed
	changedBefore int   // how many of them the earlier messages have changed

	last      string  // the handler's last statement before the verdict
	strongest finding // of all messages that have ended
	verdict   Verdict
}

// begin prepares the Watch, and returns the context for the store.
func (w *Watch) begin(ctx context.Context, p plan) context.Context {
	w.plan = p
	w.message = AllMessages
	w.ctx = watchContext{ctx, w}
	return &w.ctx
}

type watchKey struct{}

// A watchContext is a part of its Watch, which saves an allocation for each message.
type watchContext struct {
	context.Context
	watch *Watch
}

func (c *watchContext) Value(key any) any {
	if _, ok := key.(watchKey); ok {
		return c.watch
	}
	return c.Context.Value(key)
}

// From returns the Watch of the transaction that ctx belongs to, or nil.
func From(ctx context.Context) *Watch {
	w, _ := ctx.Value(watchKey{}).(*Watch)
	return w
}

// RunsAgain reports whether the transaction that ctx belongs to was stopped, and will run again.
func RunsAgain(ctx context.Context) bool {
	w := From(ctx)
	return w != nil && w.Verdict().Cause != None
}

// Isolation returns the level that the user has chosen for the consumer.
func (w *Watch) Isolation() sql.IsolationLevel { return w.plan.config.Isolation }

// Connect is called by the store before BEGIN. It returns the level that the transaction must have.
func (w *Watch) Connect(p Protection) Level {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.connected = true
	w.protection = p
	w.resetHistory()
	return w.plan.level
}

func (w *Watch) resetHistory() {
	w.history = history{}
	for i := range w.early {
		w.history.addOverPool(&w.early[i], beforeTransaction)
	}
}

// NeedsTables reports whether a decision can depend on the tables of the handler's statements.
func (w *Watch) NeedsTables() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.protection == Snapshot || w.protection == ReadLocks || w.plan.batch || len(w.early) > 0
}

// Crowded reports whether the consumer's next transaction at this level may have to wait.
func (w *Watch) Crowded() bool { return w.plan.turnsAt(w.plan.level).crowded() }

// BeginMessage is called before the handler gets one of the transaction's messages.
func (w *Watch) BeginMessage(index int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.message = index
}

// Admit is called before a text of the handler is sent. After an error it must not be sent.
//
// canChange says that the store can send the text with a locking clause. It must then do so for the
// tables in lock, which are among the reads of the first Use.
func (w *Watch) Admit(uses []Use, canChange bool) (lock []string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()

	hasTables := false
	for i := range uses {
		u := &uses[i]
		hasTables = hasTables || len(u.Reads) > 0 || u.Writes()
		if w.stopError() != nil {
			continue
		}

		mayLock := canChange && u.TakesLock
		if mayLock {
			lock = w.tablesToLock(u)
		}
		w.note(u, mayLock, lock)
	}

	// A handler that is stopped may still roll back to a savepoint, or release a lock of its session.
	if !hasTables {
		return nil, nil
	}
	return lock, w.stopError()
}

// tablesToLock returns the tables of a query that the handler will probably write back.
func (w *Watch) tablesToLock(u *Use) (lock names) {
	writes := &w.plan.writes
	switch {
	case w.plan.level == Locking:
		for _, r := range u.Reads {
			if known := writes.of(r.Table); known.writtenBack && r.takesLock(known) {
				lock.add(r.Table)
			}
		}

	// At SERIALIZABLE, MariaDB and MySQL give each SELECT a shared lock. The UPDATE that follows needs
	// an exclusive one. If another transaction waits for the row by then, MariaDB sees a deadlock, and
	// rolls that other transaction back. So the SELECT takes its exclusive lock at once. MySQL allows
	// that only with the right to change the table, so an UPDATE must have named it.
	case w.plan.level == Raised && w.protection == ReadLocks:
		for _, r := range u.Reads {
			if known := writes.named(r.Table); !known.writtenBack || !known.updated || r.Table == Any {
				return nil
			}
			lock.add(r.Table)
		}
	}
	return lock
}

// note adds a statement to the history, and judges it.
func (w *Watch) note(u *Use, mayLock bool, lock []string) {
	h := &w.history
	p := &w.plan

	// One deadlock of many waiting transactions leads to the next. So those beyond the new limit
	// give their locks back before they ask for another.
	holdsAndAsks := (h.locked || h.updated) && (u.Locks || len(u.Updates) > 0)
	if holdsAndAsks && !p.batch && p.turnsAt(p.level).mustGiveWay() {
		w.verdict = Verdict{Cause: GaveWay}
		return
	}

	w.last = u.Statement
	p.writes.note(u)
	h.add(u, mayLock, lock)
	if p.batch {
		w.changed.add(u.Updates...)
		w.changed.add(u.Inserts...)
	}

	if len(u.Updates) > 0 {
		for _, r := range h.reads {
			if r.updated && !r.Locked && r.Table != Any {
				p.writes.noteWrittenBack(r.Table)
			}
		}
	}
	w.judge(false)
}

// judge stops a transaction that doesn't protect the statements so far.
func (w *Watch) judge(ended bool) {
	if r := unprotectedOverPool(&w.history, w.protection); r != nil {
		w.failure = fmt.Errorf("%w: it has sent %q there, and then writes to that table, which another message may have changed meanwhile. "+
			"Read in the transaction, or pass yekbar.Outside(ctx) to that read if the write doesn't depend on it", w.plan.config.Outside, r.statement)
		return
	}

	w.finding = judge(&w.history, w.protection, w.plan.writes.of)
	if level, must := w.finding.mustRerun(w.plan.level, w.protection, ended); must {
		w.stopFor(Need{Level: level})
	}
}

// ReadOverPool is called before the handler sends a text to a pool. After an error, the text must
// not be sent.
func (w *Watch) ReadOverPool(uses []Use) error {
	w.mu.Lock()
	defer w.mu.Unlock()

	// A StatementHandler runs before its transaction.
	if !w.connected {
		w.early = append(w.early, uses...)
		return nil
	}

	changedBefore := w.changed[:w.changedBefore]
	for i := range uses {
		w.history.addOverPool(&uses[i], overPool)
		if slices.ContainsFunc(uses[i].Reads, func(r Read) bool { return changedBefore.matches(r.Table) }) {
			w.stopFor(Need{Level: w.plan.level, Alone: true})
			return w.stopError()
		}
	}
	return nil
}

// Rerun stops the transaction, so that it runs again as it was. It returns the error for the handler.
func (w *Watch) Rerun() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopFor(Need{Level: w.plan.level})
	return w.stopError()
}

// Refuse makes the message fail with err, even if the handler hides that. It returns err.
func (w *Watch) Refuse(err error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failure = cmp.Or(w.failure, err)
	return err
}

// Failed is called if a statement has failed with a Conflict or a Deadlock, or has violated a unique
// key, which is HiddenRows. If another transaction may be the only reason, the transaction runs
// again, even if the handler goes on after a savepoint.
func (w *Watch) Failed(c Cause) {
	w.mu.Lock()
	defer w.mu.Unlock()

	// Unless the level is to blame, a batch takes the failed message out, and goes on.
	runsAgain := w.plan.level.IsRaised() || !w.plan.batch
	if c == HiddenRows {
		inSnapshot := w.plan.level.IsRaised() && w.protection == Snapshot
		hasRivals := w.protection == Snapshot || w.protection == ReadLocks
		runsAgain = !w.plan.sawHiddenRows && (inSnapshot || (hasRivals && w.history.looksBeforeInsert()))
	}

	if runsAgain && w.verdict.Cause == None {
		w.verdict = Verdict{Cause: c}
	}
}

// EndMessage is called when the handler has returned err. It returns the error of the message, which
// fails even if the handler has hidden an error of Admit.
func (w *Watch) EndMessage(err error) error {
	w.mu.Lock()
	defer w.mu.Unlock()

	// A handler may also refuse its message because of a read at the wrong level.
	ranOutOfTime := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
	if w.connected && w.stopError() == nil && !ranOutOfTime {
		w.judge(true)
	}
	if w.finding.level >= w.strongest.level {
		w.strongest = w.finding
	}

	switch {
	case w.failure != nil && !errors.Is(err, w.failure):
		err = w.failure
	case err == nil:
		err = w.stopError()
	}

	w.resetHistory()
	w.finding = finding{}
	w.failure = nil
	w.changedBefore = len(w.changed)
	return err
}

// Err returns an error if the transaction must not be committed.
func (w *Watch) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stopError()
}

// Verdict says whether the transaction must run again.
func (w *Watch) Verdict() Verdict {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.verdict
}

func (w *Watch) strongestFinding() finding {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.strongest
}

// explainLoss names the statement that makes a transaction lose, and the step that ends it.
func (w *Watch) explainLoss() string {
	w.mu.Lock()
	defer w.mu.Unlock()

	// After a panic, the message has not ended.
	for _, f := range []finding{w.finding, w.strongest} {
		if f.level.IsRaised() && w.verdict.Cause == Conflict {
			return fmt.Sprintf("because they change what %q reads; lock a row with FOR UPDATE before that statement", f.because)
		}
	}
	return fmt.Sprintf("at or after %q; let all transactions lock their rows first, and in the same order", w.last)
}

// stopFor stops the transaction, unless it is stopped already.
func (w *Watch) stopFor(n Need) {
	if w.verdict.Cause == None {
		w.verdict = Verdict{Cause: OtherNeed, Need: n, Message: w.message}
	}
}

func (w *Watch) stopError() error {
	if w.verdict.Cause != None {
		return w.plan.rerun
	}
	return w.failure
}
