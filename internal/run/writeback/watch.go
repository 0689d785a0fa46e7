package writeback

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
)

// A Level says how a transaction is isolated, and when a Watch judges it.
type Level uint8

const (
	// Usual is the store's usual isolation level. The transaction is stopped before it writes back.
	Usual Level = iota

	// Raised is the level at which the database prevents lost updates. The transaction is stopped
	// before it reads after a lock.
	Raised

	// OwnLocks is the usual isolation level, for a handler that was stopped at Raised. It may take
	// its lock only after it has written back, so it is judged when it has returned.
	OwnLocks
)

// A Need describes the transaction that a message needs.
type Need struct {
	Level Level

	// Alone says that the message can't be in a batch. Its handler reads through a pool, where it
	// wouldn't see the changes of the batch's earlier messages.
	Alone bool
}

// A Protection says how a database prevents lost updates.
type Protection uint8

const (
	// Chosen means that the user has set the isolation level, so it never changes.
	Chosen Protection = iota

	// OneWriter is SQLite's protection: only one transaction writes at a time.
	OneWriter

	// Snapshot is PostgreSQL's REPEATABLE READ: an update fails if its row has changed since the
	// transaction began. So it also protects a read through a pool.
	Snapshot

	// ReadLocks is the SERIALIZABLE of MariaDB and MySQL: each read of the transaction locks its rows.
	ReadLocks
)

// A Cause says why a transaction must run again.
type Cause uint8

const (
	None       Cause = iota
	OtherNeed        // a message needs another transaction
	Conflict         // another transaction has changed the same rows
	HiddenRows       // a unique key has shown a row that the snapshot may lack
)

// AllMessages is the Verdict.Message of a handler that gets all messages of its transaction at once.
const AllMessages = -1

// A Verdict says whether a transaction must run again.
type Verdict struct {
	Cause   Cause
	Need    Need // for OtherNeed
	Message int  // for OtherNeed: the argument of BeginMessage, or AllMessages
}

// Errors are the errors with which a Watch stops a handler. They wrap errors of the root package,
// which this package can't import.
type Errors struct {
	Rerun    error // the transaction runs again
	PoolRead error // no level protects the handler's read through a pool
}

// A Plan describes a transaction that is about to begin.
type Plan struct {
	Level  Level
	Batch  bool // it has several messages
	Errors *Errors

	// These belong to the consumer.
	Habits *Habits
	Turns  *Turns

	// SawHiddenRows says that the previous transaction has ended with HiddenRows. If the handler
	// violates a unique key again, that is its own business.
	SawHiddenRows bool
}

// A Watch follows the statements of one transaction. The consumer owns it, and the store finds it
// with [From]. It does nothing unless the store calls Connect, so a store need not know of it.
//
// It is safe for concurrent use.
type Watch struct {
	ctx  watchContext
	plan Plan

	mu         sync.Mutex
	protection Protection
	uses       func(sql string) []Use // nil until Connect

	early       []string // statements that the handler has sent to a pool before the transaction began
	earlyTables tables   // the tables that they read

	message       int
	history       history // of the current message
	failure       error   // of the current message
	changed       tables  // in a batch, the tables that the current message has changed
	changedBefore tables  // those that the earlier messages have changed

	wroteBack bool // a message has needed the raised level
	verdict   Verdict
}

// Begin prepares the Watch, and returns the context for the store.
func (w *Watch) Begin(ctx context.Context, p Plan) context.Context {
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
	if w == nil {
		return false
	}
	verdict, _ := w.Result()
	return verdict.Cause != None
}

// Connect is called by the store before BEGIN. It returns the level that the transaction must have.
// uses reads a text in the database's dialect.
func (w *Watch) Connect(p Protection, uses func(sql string) []Use) Level {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.protection = p
	w.uses = uses

	for _, sql := range w.early {
		w.earlyTables.add(w.tablesReadBy(sql))
	}
	w.early = nil
	return w.plan.Level
}

func (w *Watch) tablesReadBy(sql string) (names []string) {
	for _, u := range w.uses(sql) {
		names = slices.Concat(names, u.Reads, u.LockedReads)
	}
	return names
}

// Crowded reports whether the consumer's next transaction at the raised level may have to wait.
func (w *Watch) Crowded() bool { return w.plan.Turns.crowded() }

// WillWriteBack reports whether handlers have written all these tables back, so that this one probably
// will. It is only for the protection ReadLocks.
func (w *Watch) WillWriteBack(names []string) bool { return w.plan.Habits.wereWrittenBack(names) }

// BeginMessage is called before the handler gets one of the transaction's messages.
func (w *Watch) BeginMessage(index int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.message = index
}

// Admit is called before a statement of the handler is sent. After an error it must not be sent.
func (w *Watch) Admit(u *Use) error {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.stopError() == nil {
		w.history.add(u)
		w.judgeStatement(u)
	}

	// A handler that is stopped may still roll back to a savepoint, or release a lock of its session.
	if !u.hasTables() {
		return nil
	}
	return w.stopError()
}

func (w *Watch) judgeStatement(u *Use) {
	h := &w.history
	if w.plan.Batch {
		w.changed.add(u.Updates)
		w.changed.add(u.Inserts)
	}
	if w.protection == Chosen {
		return
	}

	if table, found := w.unprotectedRead(u.Updates); found {
		w.failure = fmt.Errorf("%w: it has read the table %s there, and its update could overwrite another message's change. "+
			"Read in the transaction, or pass yekbar.Outside(ctx) to that read if the update doesn't depend on it", w.plan.Errors.PoolRead, table)
		return
	}

	if table, found := h.unlocked.find(u.Updates); found && w.protection == ReadLocks {
		w.plan.Habits.noteWrittenBack(table)
	}

	switch {
	case w.protection == OneWriter:
	case w.plan.Level == Usual && h.needsRaise():
		w.stopFor(Need{Level: Raised})
	case w.plan.Level == Raised && h.readAfterLock:
		w.stopFor(Need{Level: OwnLocks})
	}
}

// unprotectedRead returns one of these tables, if the handler has read it where no level protects it.
func (w *Watch) unprotectedRead(updated []string) (table string, found bool) {
	if w.history.readAfterLock {
		return "", false
	}

	table, found = w.earlyTables.find(updated)
	if !found && w.protection == ReadLocks {
		return w.history.overPool.find(updated)
	}
	return table, found
}

// ReadOverPool is called before the handler sends a statement to a pool. After an error, the
// statement must not be sent.
func (w *Watch) ReadOverPool(sql string) error {
	w.mu.Lock()
	defer w.mu.Unlock()

	// A StatementHandler runs before its transaction.
	if w.uses == nil {
		w.early = append(w.early, sql)
		return nil
	}

	names := w.tablesReadBy(sql)
	w.history.addOverPool(names)
	if w.changedBefore.hasAny(names) {
		w.stopFor(Need{Level: w.plan.Level, Alone: true})
		return w.stopError()
	}
	return nil
}

// Failed is called if a statement has failed with a Conflict, or has violated a unique key, which is
// HiddenRows. The raised level may be the only reason for either. So the transaction runs again,
// even if the handler goes on after a savepoint.
func (w *Watch) Failed(c Cause) {
	w.mu.Lock()
	defer w.mu.Unlock()

	mayBeHidden := w.protection == Snapshot && !w.plan.SawHiddenRows
	dueToLevel := w.plan.Level == Raised && (c == Conflict || mayBeHidden)
	if dueToLevel && w.verdict.Cause == None {
		w.verdict = Verdict{Cause: c}
	}
}

// EndMessage is called when the handler has returned err. It returns the error of the message, which
// fails even if the handler has hidden an error of Admit.
func (w *Watch) EndMessage(err error) error {
	w.mu.Lock()
	defer w.mu.Unlock()

	h := &w.history
	switch {
	case err != nil:
	case w.plan.Level == OwnLocks && h.needsRaise():
		w.stopFor(Need{Level: Raised})
	case w.plan.Level == Raised && !h.wroteBack && h.mayRelyOnLock():
		// Only an earlier message has made the consumer raise the level.
		w.stopFor(Need{Level: OwnLocks})
	}
	w.wroteBack = w.wroteBack || h.wroteBack

	switch {
	case w.failure != nil && !errors.Is(err, w.failure):
		err = w.failure
	case err == nil:
		err = w.stopError()
	}

	w.history = history{}
	w.failure = nil
	w.changedBefore.add(w.changed)
	return err
}

// Err returns an error if the transaction must not be committed.
func (w *Watch) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stopError()
}

// Result is called after the transaction. wroteBack says whether any of its messages has written back.
func (w *Watch) Result() (v Verdict, wroteBack bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.verdict, w.wroteBack
}

// stopFor stops the transaction, unless it is stopped already.
func (w *Watch) stopFor(n Need) {
	if w.verdict.Cause == None {
		w.verdict = Verdict{Cause: OtherNeed, Need: n, Message: w.message}
	}
}

func (w *Watch) stopError() error {
	if w.verdict.Cause != None {
		return w.plan.Errors.Rerun
	}
	return w.failure
}
