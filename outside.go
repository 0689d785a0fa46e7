package yekbar

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"

	"github.com/yekbar-go/yekbar/internal/text/plain"
)

// ErrOutside reports a handler that used the database's pool instead of its transaction.
// A change made there is not rolled back with the claim, so it can happen twice. See
// Config.RefuseOutside.
var ErrOutside = errors.New("yekbar: the handler used the pool instead of its transaction")

// Outside returns a context with which a handler may use the pool on purpose, for example
// to write a log that must survive a rollback. Such a change can happen more than once.
//
// With it, pgxstore.From and sqlstore.From use the pool, also after the handler has returned.
func Outside(ctx context.Context) context.Context {
	if isOutside(ctx) && ctx.Value(poolWatchKey{}) == nil {
		return ctx
	}
	return &outsideContext{ctx}
}

// An outsideContext hides the handler from the pool's guard, and its transaction from JoinTx.
type outsideContext struct{ context.Context }

func (c *outsideContext) Value(key any) any {
	switch key.(type) {
	case poolWatchKey:
		return nil
	case txScopeKey:
		return c
	}
	return c.Context.Value(key)
}

func isOutside(ctx context.Context) bool {
	_, outside := ctx.Value(txScopeKey{}).(*outsideContext)
	return outside
}

// CheckOutside is for stores. The guard of a pool calls it before each use of the pool,
// and refuses that use if there is an error. It does nothing unless ctx belongs to a
// running handler.
func CheckOutside(ctx context.Context) error {
	a, ok := ctx.Value(poolWatchKey{}).(*attempt)
	switch {
	case !ok || a.ended.Load():
		return nil
	case a.config.RefuseOutside:
		a.refused.Store(true)
		return errRefusedOutside
	}
	cause, _ := ctx.Value(causeKey{}).(Cause)
	a.warnings.Saw(a.config.Logger, usedPool, "consumer", cause.Consumer, "message", cause.MessageID, "stack", lazyStack{})
	return nil
}

var (
	usedPool = Warning{
		Text: "the handler used the pool instead of its transaction, and a change made there can happen twice",
		Mend: "use the transaction that it gets, which a repository reaches with pgxstore.From or sqlstore.From, or pass yekbar.Outside(ctx) if this is on purpose",
	}
	errRefusedOutside = fmt.Errorf("%w: %s", ErrOutside, usedPool.Mend)
)

// A lazyStack reads the goroutine's stack only if it is logged.
type lazyStack struct{}

func (lazyStack) LogValue() slog.Value { return slog.StringValue(plain.Cut(string(debug.Stack()))) }

// A PoolGuard is a store over a pool that may have a guard, which calls CheckOutside.
type PoolGuard interface {
	// PoolGuarded returns nil if the pool has a guard. Its error says how to add one.
	PoolGuarded() error
}

// checkRefusal returns the error of a handler that has returned err. A handler that has hidden
// a refusal fails too, because a part of its change is missing.
func (a *attempt) checkRefusal(err error) error {
	if a.refused.Swap(false) && err == nil {
		return errRefusedOutside
	}
	return err
}
