package handlertx

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/yekbar-go/yekbar/internal/run/writeback"
)

// The root package exports these errors, and explains them.
var (
	ErrOutside = errors.New("yekbar: the handler used the pool instead of its transaction")
	ErrTxDone  = errors.New("yekbar: the transaction was used after its end")
	ErrIgnored = errors.New("yekbar: the handler ignores this message")
)

// An Attempt is one transaction of a consumer, as stores and the guards of pools see it.
type Attempt struct {
	timer Timer
	pools Pools
	watch *writeback.Watch

	offered atomic.Pointer[Scope] // see WithOffer
	refused atomic.Pointer[error] // the running handler was refused the pool
	ended   atomic.Bool

	// This memory saves four allocations for each message.
	storeCtx      keyedContext[attemptKey]
	handlerCtx    keyedContext[guardKey]
	firstOffer    Scope
	hasFirstOffer atomic.Bool
	firstScope    Scope
}

// A Timer limits the time of an attempt.
type Timer interface {
	// Connected ends the wait for a connection, and returns the context for the transaction.
	Connected(ctx context.Context) context.Context
}

// Pools is the part of a store that recognises other pools to its database, and reads over them.
type Pools interface {
	// SameDatabase reports whether another pool leads to the store's database.
	SameDatabase(ctx context.Context, pool any, ask Ask) bool
	// OnlyReads reports whether the text of a statement for such a pool shows no change.
	OnlyReads(pool any, statement string) bool
	// UsesOverPool returns what a statement for such a pool does with tables. If ask is nil, it goes
	// by the text alone.
	UsesOverPool(ctx context.Context, statement string, ask Ask) ([]writeback.Use, error)
}

// Begin returns the context for the store. watch learns of the handler's reads through a pool. The
// caller must call End when the store has returned.
func (a *Attempt) Begin(ctx context.Context, timer Timer, pools Pools, watch *writeback.Watch) context.Context {
	a.timer = timer
	a.pools = pools
	a.watch = watch
	a.storeCtx = keyedContext[attemptKey]{ctx, a}
	return &a.storeCtx
}

// Guarded returns the context for the handlers. The guard of a pool refuses writes that get it.
func (a *Attempt) Guarded(ctx context.Context) context.Context {
	a.handlerCtx = keyedContext[guardKey]{ctx, a}
	return &a.handlerCtx
}

// End says that the transaction is over.
func (a *Attempt) End() { a.ended.Store(true) }

// HasEnded reports whether End was called.
func (a *Attempt) HasEnded() bool { return a.ended.Load() }

// Connected is called by a store as soon as an attempt has its connection. The store uses the
// returned context for the transaction. yekbar.Config.Timeout begins then, so that the wait for a
// connection is not taken from the handler's time. Outside an attempt, Connected returns ctx.
func Connected(ctx context.Context) context.Context {
	if a, inAttempt := ctx.Value(attemptKey{}).(*Attempt); inAttempt {
		return a.timer.Connected(ctx)
	}
	return ctx
}

// Two keys lead to an Attempt. The store's context has attemptKey. Only a handler's context has
// guardKey, and Outside hides it.
type (
	attemptKey struct{}
	guardKey   struct{}
)

// A keyedContext has an Attempt under one of the two keys.
type keyedContext[Key attemptKey | guardKey] struct {
	context.Context
	attempt *Attempt
}

func (c *keyedContext[Key]) Value(key any) any {
	if _, ok := key.(Key); ok {
		return c.attempt
	}
	return c.Context.Value(key)
}
