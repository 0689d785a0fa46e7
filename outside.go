package yekbar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"github.com/yekbar-go/yekbar/internal/plain"
)

// ErrOutside reports a handler that used the database's pool instead of its transaction.
// A change made there is not rolled back with the claim, so it can happen twice. See
// Config.RefuseOutside.
var ErrOutside = errors.New("yekbar: the handler used the pool instead of its transaction")

// Outside returns a context with which a handler may use the pool on purpose, for example
// to write a log that must survive a rollback. Such a change can happen more than once.
func Outside(ctx context.Context) context.Context {
	if ctx.Value(poolWatchKey{}) == nil {
		return ctx
	}
	return context.WithValue(ctx, poolWatchKey{}, nil)
}

// CheckOutside is for stores. The guard of a pool calls it before each use of the pool,
// and refuses that use if there is an error. It does nothing unless ctx belongs to a
// running handler.
func CheckOutside(ctx context.Context) error {
	w, ok := ctx.Value(poolWatchKey{}).(*poolWatch)
	switch {
	case !ok || w.ended.Load():
		return nil
	case w.refuse:
		w.refused.Store(true)
		return errRefusedOutside
	}
	w.warn.Do(func() {
		log := plain.Logger(cmp.Or(w.log, slog.Default()))
		cause, _ := ctx.Value(causeKey{}).(Cause)
		log.WarnContext(ctx, errRefusedOutside.Error()+". A change through the pool can happen twice. This is logged once",
			"consumer", cause.Consumer, "message", cause.MessageID, "stack", string(debug.Stack()))
	})
	return nil
}

var errRefusedOutside = fmt.Errorf("%w: use the transaction that it gets, or pass yekbar.Outside(ctx) if this is on purpose", ErrOutside)

// A PoolGuard is a store over a pool that may have a guard, which calls CheckOutside.
type PoolGuard interface {
	// PoolGuarded returns nil if the pool has a guard. Its error says how to add one.
	PoolGuarded() error
}

// An outsidePolicy is a consumer's answer to a handler that uses the pool.
type outsidePolicy struct {
	refuse bool
	log    *slog.Logger // nil: the default one
	warn   sync.Once
}

// A poolWatch applies the policy to the handlers of one attempt.
type poolWatch struct {
	*outsidePolicy
	refused, ended atomic.Bool
}

type poolWatchKey struct{}

func (w *poolWatch) begin(ctx context.Context) context.Context {
	return context.WithValue(ctx, poolWatchKey{}, w)
}

// result returns the error of a handler that has returned err. A handler that has hidden
// a refusal fails too, because a part of its change is missing.
func (w *poolWatch) result(err error) error {
	if w.refused.Swap(false) && err == nil {
		return errRefusedOutside
	}
	return err
}
