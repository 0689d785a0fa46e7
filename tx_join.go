package yekbar

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"sync"
)

// This file lets a repository find the handler's transaction in a context, for the function From of
// the stores. A store "offers" its open transaction. Each call of a handler "joins" it through an
// "access" of its own, which is closed when that call returns.

// OfferTx is for stores. It calls fn with a context in which [JoinTx] finds the store's open
// transaction. pool is a pointer to the pool that the transaction comes from. tx has the
// method Join(context.Context) io.Closer.
//
// A batch has several calls of a handler in one transaction. Each call that asks for the
// transaction gets an access of its own, which Join makes from that call's context. The access
// is closed when the handler returns, and must send nothing afterwards. An error of Close
// fails the handler.
//
// Applications use the argument of their [Handler] instead, or in a repository pgxstore.From or
// sqlstore.From.
func OfferTx(ctx context.Context, pool any, tx joinable, fn func(context.Context) error) error {
	// An attempt has memory for its first offer, which saves an allocation.
	timer, inAttempt := ctx.Value(timerKey{}).(*attemptTimer)
	var offer *txScope
	if inAttempt && !timer.hasFirstOffer.Swap(true) {
		offer = &timer.firstOffer
	} else {
		offer = new(txScope)
	}

	offer.Context = ctx
	offer.outer = txScopeOf(ctx)
	offer.pool = pool
	offer.tx = tx

	// The attempt remembers its outermost offer, for withOffer.
	if inAttempt && timer.offered.CompareAndSwap(nil, offer) {
		defer timer.offered.Store(nil)
	}
	return offer.run(fn)
}

type joinable = interface {
	Join(context.Context) io.Closer
}

// JoinTx is for stores. It says where a statement of their function From runs. ctx is the
// statement's context, and from is the one that From got. The first rule that fits counts:
//
//  1. Either context comes from [Outside]: on the pool.
//  2. The handler of either context has returned, or is a StatementHandler: an error.
//  3. ctx, or else from, has a transaction of this pool: through its access; see [OfferTx].
//  4. On the pool.
//
// For the pool, the access is nil. Send the statement with the returned context.
//
// Applications use the argument of their [Handler] instead, or in a repository pgxstore.From or
// sqlstore.From.
func JoinTx(ctx, from context.Context, pool any) (_ context.Context, access io.Closer, err error) {
	if isOutside(from) || isOutside(ctx) {
		return Outside(ctx), nil, nil
	}

	// from is searched even if ctx has a transaction, because its handler may have returned.
	fallback, err := txScopeOf(from).find(pool)
	if err != nil {
		return ctx, nil, err
	}

	access, err = txScopeOf(ctx).find(pool)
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

// A txScope is the context of a function that may join transactions until it returns. There are two
// kinds: an offer, for the function that OfferTx calls, and the scope of one call of a handler.
type txScope struct {
	context.Context
	outer *txScope // nil behind Outside, and so at the start of each Process

	// Only an offer has a pool and a transaction.
	pool any
	tx   joinable

	// These two fields are set for a handler without a transaction.
	refusal error    // why nothing can be joined
	watched *attempt // for the pool's guard, as in an attemptContext

	mu       sync.Mutex
	ended    bool // the function has returned
	refused  bool // the function has tried to join, and got the refusal
	accesses []txAccess
}

// A txAccess is a scope's access to the transaction of an offer.
type txAccess struct {
	io.Closer
	offer *txScope
}

type txScopeKey struct{}

func txScopeOf(ctx context.Context) *txScope {
	s, _ := ctx.Value(txScopeKey{}).(*txScope)
	return s
}

// withOffer puts the attempt's transaction back into ctx, if a wrapper of the store has passed
// on its own context instead of the store's.
func withOffer(ctx context.Context) context.Context {
	if txScopeOf(ctx) != nil {
		return ctx
	}
	if t, ok := ctx.Value(timerKey{}).(*attemptTimer); ok && t.offered.Load() != nil {
		return context.WithValue(ctx, txScopeKey{}, t.offered.Load())
	}
	return ctx
}

// handlerScope returns the scope for one call of a handler.
func (a *attempt) handlerScope(ctx context.Context) *txScope {
	// Only the first call may use the attempt's memory: an earlier call's scope must stay ended.
	s := &a.single.scope
	if s.Context != nil {
		s = new(txScope)
	}

	s.Context = ctx
	s.outer = txScopeOf(withOffer(ctx))
	return s
}

// statementScope returns the scope for one call of a StatementHandler.
func (a *attempt) statementScope(ctx context.Context) *txScope {
	return &txScope{Context: ctx, refusal: errNoTxYet, watched: a}
}

func (s *txScope) Value(key any) any {
	if _, ok := key.(txScopeKey); ok {
		return s
	}
	if _, ok := key.(poolWatchKey); ok && s.watched != nil {
		return s.watched
	}
	return s.Context.Value(key)
}

// run calls fn and then ends the scope, also after a panic.
func (s *txScope) run(fn func(context.Context) error) (err error) {
	defer func() {
		mistake := s.end()
		if mistake == nil {
			return
		}

		// A mistake turns a success into a failure, but it doesn't hide fn's own failure.
		if err == nil || ignores(err) {
			err = mistake
		}
	}()
	return fn(s)
}

// end closes the accesses. It returns a mistake that forbids COMMIT, or nil.
func (s *txScope) end() (mistake error) {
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
func (s *txScope) find(pool any) (io.Closer, error) {
	var handler *txScope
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
func (s *txScope) accessTo(offer *txScope) (io.Closer, error) {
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
	s.accesses = append(s.accesses, txAccess{access, offer})
	return access, nil
}
