package handlertx

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/yekbar-go/yekbar/internal/run/mark"
)

// This file lets a repository find the handler's transaction in a context, for the function From of
// the stores. A store "offers" its open transaction. Each call of a handler "joins" it through an
// "access" of its own, which is closed when that call returns.

// Offer calls fn with a context in which [Join] finds the store's open
// transaction. pool is a pointer to the pool that the transaction comes from. tx has the
// method Join(context.Context) io.Closer.
//
// A batch has several calls of a handler in one transaction. Each call that asks for the
// transaction gets an access of its own, which Join makes from that call's context. The access
// is closed when the handler returns, and must send nothing afterwards. An error of Close
// fails the handler.
func Offer(ctx context.Context, pool any, tx joinable, fn func(context.Context) error) error {
	// An attempt has memory for its first offer, which saves an allocation.
	a, inAttempt := ctx.Value(attemptKey{}).(*Attempt)
	var offer *Scope
	if inAttempt && !a.hasFirstOffer.Swap(true) {
		offer = &a.firstOffer
	} else {
		offer = new(Scope)
	}

	offer.Context = ctx
	offer.outer = scopeOf(ctx)
	offer.pool = pool
	offer.tx = tx

	// The attempt remembers its outermost offer, for WithOffer.
	if inAttempt && a.offered.CompareAndSwap(nil, offer) {
		defer a.offered.Store(nil)
	}
	return offer.Run(fn)
}

type joinable = interface {
	Join(context.Context) io.Closer
}

// Join says where a statement of their function From runs. ctx is the
// statement's context, and from is the one that From got. The first rule that fits counts:
//
//  1. Either context comes from [Outside]: on the pool.
//  2. The handler of either context has returned, or is a StatementHandler: an error.
//  3. ctx, or else from, has a transaction of this pool: through its access; see [Offer].
//  4. On the pool.
//
// For the pool, the access is nil. Send the statement with the returned context.
func Join(ctx, from context.Context, pool any) (_ context.Context, access io.Closer, err error) {
	if isOutside(from) || isOutside(ctx) {
		return Outside(ctx), nil, nil
	}

	// from is searched even if ctx has a transaction, because its handler may have returned.
	fallback, err := scopeOf(from).find(pool)
	if err != nil {
		return ctx, nil, err
	}

	access, err = scopeOf(ctx).find(pool)
	if access == nil && err == nil {
		access = fallback
	}
	return ctx, access, err
}

var (
	errOutlived = fmt.Errorf("%w: the context, or the result of From, belongs to a handler that has returned: "+
		"let the handler wait for this work, or pass yekbar.Outside(ctx) to use the pool", ErrTxDone)
	errNoTxYet = fmt.Errorf("%w: a StatementHandler runs before its transaction, and also for duplicates: "+
		"make changes through a repository in a Handler, or pass yekbar.Outside(ctx) if it only reads", ErrOutside)
)

// A Scope is the context of a function that may join transactions until it returns. There are two
// kinds: an offer, for the function that Offer calls, and the scope of one call of a handler.
type Scope struct {
	context.Context
	outer *Scope // nil behind Outside, and so at the start of each Process

	// Only an offer has a pool and a transaction.
	pool any
	tx   joinable

	// These two fields are set for a handler without a transaction.
	refusal error    // why nothing can be joined
	watched *Attempt // for the pool's guard, as in the result of Guarded

	mu       sync.Mutex
	ended    bool // the function has returned
	refused  bool // the function has tried to join, and got the refusal
	accesses []scopeAccess
}

// A scopeAccess is a scope's access to the transaction of an offer.
type scopeAccess struct {
	io.Closer
	offer *Scope
}

type scopeKey struct{}

func scopeOf(ctx context.Context) *Scope {
	s, _ := ctx.Value(scopeKey{}).(*Scope)
	return s
}

// WithOffer puts the attempt's transaction back into ctx, if a wrapper of the store has passed
// on its own context instead of the store's.
func WithOffer(ctx context.Context) context.Context {
	if scopeOf(ctx) != nil {
		return ctx
	}
	if a, ok := ctx.Value(attemptKey{}).(*Attempt); ok && a.offered.Load() != nil {
		return context.WithValue(ctx, scopeKey{}, a.offered.Load())
	}
	return ctx
}

// HandlerScope returns the scope for one call of a handler.
func (a *Attempt) HandlerScope(ctx context.Context) *Scope {
	// Only the first call may use the attempt's memory: an earlier call's scope must stay ended.
	s := &a.firstScope
	if s.Context != nil {
		s = new(Scope)
	}

	s.Context = ctx
	s.outer = scopeOf(WithOffer(ctx))
	return s
}

// StatementScope returns the scope for one call of a StatementHandler.
func (a *Attempt) StatementScope(ctx context.Context) *Scope {
	return &Scope{Context: ctx, refusal: errNoTxYet, watched: a}
}

// Value implements context.Context.
func (s *Scope) Value(key any) any {
	if _, ok := key.(scopeKey); ok {
		return s
	}
	if _, ok := key.(guardKey); ok && s.watched != nil {
		return s.watched
	}
	return s.Context.Value(key)
}

// Run calls fn and then ends the scope, also after a panic.
func (s *Scope) Run(fn func(context.Context) error) (err error) {
	defer func() {
		mistake := s.end()
		if mistake == nil {
			return
		}

		// A mistake turns a success into a failure, but it doesn't hide fn's own failure.
		if err == nil || mark.OnlyIs(err, ErrIgnored) {
			err = mistake
		}
	}()
	return fn(s)
}

// end closes the accesses. It returns a mistake that forbids COMMIT, or nil.
func (s *Scope) end() (mistake error) {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()

	// The fields of an ended scope no longer change, so they can be read without the lock.
	if s.refused {
		return s.refusal
	}
	for _, access := range s.accesses {
		mistake = cmp.Or(mistake, access.Close())
	}
	return mistake
}

// find returns the access to the innermost transaction of pool, or nil. s may be nil.
func (s *Scope) find(pool any) (io.Closer, error) {
	var handler *Scope
	for at := s; at != nil; at = at.outer {
		if at.pool == nil {
			handler = at
		}

		// If a handler runs within the offer, the access belongs to that handler's call. So it ends
		// with the call, even if the transaction goes on with the next message of a batch.
		if at.pool == pool || at.refusal != nil {
			return cmp.Or(handler, at).accessTo(at)
		}
	}
	return nil, nil
}

// accessTo returns the scope's access to the transaction of offer. The first call makes it.
func (s *Scope) accessTo(offer *Scope) (io.Closer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.ended {
		return nil, errOutlived
	}
	if s.refusal != nil {
		s.refused = true
		return nil, s.refusal
	}

	for _, access := range s.accesses {
		if access.offer == offer {
			return access.Closer, nil
		}
	}

	access := offer.tx.Join(s)
	s.accesses = append(s.accesses, scopeAccess{access, offer})
	return access, nil
}
