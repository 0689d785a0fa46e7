package handlertx

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar/internal/run/writeback"
)

// Outside implements yekbar.Outside.
func Outside(ctx context.Context) context.Context {
	if isOutside(ctx) && ctx.Value(guardKey{}) == nil {
		return ctx
	}
	return &outsideContext{ctx}
}

// An outsideContext hides the handler from the pool's guard, and its transaction from Join.
type outsideContext struct{ context.Context }

func (c *outsideContext) Value(key any) any {
	switch key.(type) {
	case guardKey:
		return nil
	case scopeKey:
		return c
	}
	return c.Context.Value(key)
}

func isOutside(ctx context.Context) bool {
	_, outside := ctx.Value(scopeKey{}).(*outsideContext)
	return outside
}

// InHandler reports whether ctx belongs to a running handler, and doesn't come
// from [Outside].
func InHandler(ctx context.Context) bool { return guardedAttempt(ctx) != nil }

// InHandlerOver reports whether ctx belongs to a running handler whose transaction
// comes from pool, or that has no transaction yet. A second transaction that such a handler begins
// with InTx is a use of the pool, so the store passes its statements to [CheckOutside].
func InHandlerOver(ctx context.Context, pool any) bool {
	if !InHandler(ctx) {
		return false
	}

	for scope := scopeOf(ctx); scope != nil; scope = scope.outer {
		if scope.pool == pool || scope.watched != nil {
			return true
		}
	}
	return false
}

// A Pool is the guard of a pool, at one of its connections.
type Pool interface {
	// Writes reports whether the text of a statement shows a change.
	Writes(statement string) bool
	// Uses returns what a statement does with tables, also in its routines. It may ask the connection's
	// catalog. known is false if the guard doesn't know its database's dialect.
	Uses(ctx context.Context, statement string) (uses []writeback.Use, known bool, err error)
}

// CheckOutside is called by the guard of a pool before each statement. The guard sends the
// statement only if there is no error.
//
// ctx is the statement's context. from is the context with which its transaction was begun, or its
// connection was taken. Unless one of them belongs to a running handler, CheckOutside does nothing.
// Otherwise it refuses a statement that writes with [ErrOutside].
func CheckOutside(ctx, from context.Context, statement string, pool Pool) error {
	a := attemptOnPool(ctx, from)
	switch {
	case a == nil:
		return nil
	case pool.Writes(statement):
		return a.refuse(errUsedPool)
	}

	uses, known, err := pool.Uses(Outside(ctx), statement)
	if !known {
		uses, err = a.pools.UsesOverPool(ctx, statement, nil)
	}
	if err != nil {
		return err
	}
	return a.readOutside(uses, errUsedPool)
}

// An Ask sends a query without parameters to a pool, and returns its rows. NULL is "".
type Ask func(ctx context.Context, query string) ([][]string, error)

// AskCatalog implements sqlscan.Asker.
func (ask Ask) AskCatalog(ctx context.Context, query string) ([][]string, error) {
	return ask(ctx, query)
}

// CheckOtherPool is called by the function From of a store, before a statement that [Join] has
// left to a pool. If that pool leads to the database of the handler's store, it refuses a statement
// that may write with [ErrOutside]. The pool needs no guard for that.
//
// ctx is the statement's context, and from is the one that From got. statement is the SQL text, or
// "" if that is unknown. ask is rarely called.
func CheckOtherPool(ctx, from context.Context, pool any, ask Ask, statement string) error {
	a := attemptOnPool(ctx, from)
	switch {
	case a == nil || !a.pools.SameDatabase(Outside(ctx), pool, ask):
		return nil
	case !a.pools.OnlyReads(pool, statement):
		return a.refuse(errUsedOtherPool)
	}

	uses, err := a.pools.UsesOverPool(Outside(ctx), statement, ask)
	if err != nil {
		return err
	}
	return a.readOutside(uses, errUsedOtherPool)
}

var (
	errUsedPool = fmt.Errorf("%w, and a change made there could happen twice: use the transaction that it gets, "+
		"which a repository reaches with pgxstore.From or sqlstore.From, or pass yekbar.Outside(ctx) if this is on purpose", ErrOutside)
	errUsedOtherPool = fmt.Errorf("%w: From or Joining has a second pool to the store's database, which can't reach the transaction. "+
		"Give the repository the store's own pool, or pass yekbar.Outside(ctx) if this is on purpose", ErrOutside)
)

// attemptOnPool returns the attempt whose handler sends a statement to a pool. It returns nil if
// neither context belongs to a running handler, or if one of them comes from Outside.
func attemptOnPool(ctx, from context.Context) *Attempt {
	a := guardedAttempt(ctx)
	if a == nil {
		a = guardedAttempt(from)
	}
	if a == nil || isOutside(ctx) || isOutside(from) {
		return nil
	}
	return a
}

// guardedAttempt returns the running attempt whose handler has ctx. It returns nil if there is no
// such attempt, or if ctx comes from Outside.
func guardedAttempt(ctx context.Context) *Attempt {
	a, ok := ctx.Value(guardKey{}).(*Attempt)
	if !ok || a.ended.Load() {
		return nil
	}
	return a
}

// readOutside gets each query that the running handler may send to a pool, before it is sent. An error
// refuses it. Several goroutines may call it at once, also twice for one statement.
func (a *Attempt) readOutside(uses []writeback.Use, refusal error) error {
	for i := range uses {
		if uses[i].Writes() {
			return a.refuse(fmt.Errorf("%w; %q runs code that may write", refusal, uses[i].Statement))
		}
	}
	return a.watch.ReadOverPool(uses)
}

// refuse returns refusal, and remembers it for CheckRefusal.
func (a *Attempt) refuse(refusal error) error {
	a.refused.Store(&refusal)
	return refusal
}

// CheckRefusal returns the error of a handler that has returned err. After a refusal, that is the
// refusal itself. The handler may have hidden it, although a part of its change is missing. Or a
// driver may have made it look like a timeout or a lost connection, which count as an outage.
func (a *Attempt) CheckRefusal(err error) error {
	if refusal := a.refused.Swap(nil); refusal != nil {
		return *refusal
	}
	return err
}
