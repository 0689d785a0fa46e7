package yekbar

import (
	"context"
	"errors"

	"github.com/yekbar-go/yekbar/internal/run/handling"
)

// transactEach returns the transactFunc for a Handler or a ResultHandler. It calls h for each new
// message, one after the other.
func transactEach[Tx any](s Store[Tx], h ResultHandler[Tx]) transactFunc {
	return transactWith(s, func(ctx context.Context, tx Tx, a *attempt) error {
		order, calls, err := a.prepareCalls(ctx)
		if err != nil {
			return err
		}

		// index is declared outside the loop, so that it names the failed item after a panic too.
		index := 0
		err = a.protect(ctx, a.handlerCall(), func() error {
			for _, index = range order {
				handle := func() error { return callHandler(ctx, tx, h, a, index) }
				if err := calls.call(ctx, index, handle); err != nil {
					return err
				}
			}
			return nil
		})
		return a.blame(index, err)
	})
}

// prepareCalls returns the new items in the order in which a handler gets them one by one.
func (a *attempt) prepareCalls(ctx context.Context) ([]int, handlerCalls, error) {
	if a.config.Entity == nil {
		return a.sortByKey(a.fresh), newHandlerCalls(a), nil
	}

	// admit raises the versions, and a removed item would leave its version behind. So these calls
	// get no session with which they could remove an item.
	order, err := a.admit(ctx)
	return order, handlerCalls{attempt: a}, err
}

// callHandler calls h for one message, and stores the result that h returns. If callHandler returns
// an error, the message's claim and its change are rolled back.
func callHandler[Tx any](ctx context.Context, tx Tx, h ResultHandler[Tx], a *attempt, index int) error {
	it := a.items[index]
	claim := a.claims[index]
	ctx = WithCause(ctx, it.cause())

	// In a batch, the deadline of ctx is for all messages together. Each message gets its own too.
	inBatch := len(a.claims) > 1
	if inBatch {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, a.timeout, ErrTimeout)
		defer cancel()
	}

	var usedTx func() bool
	if it.hasEntity() {
		usedTx = a.watchUse()
	}

	a.watch.BeginMessage(index)
	it.given = it.storable.handlerCopy()
	var value []byte
	err := a.handlerTx.HandlerScope(ctx).Run(func(ctx context.Context) (err error) {
		end := handling.Begin(a.worker, it.message, a.timeout)
		defer end()
		value, err = h(handling.Wrap(ctx), tx, it.given)
		return err
	})

	// ErrIgnored is a success. But a handler that has returned nil still fails if its message lacks
	// the entity, if it was refused the pool, if it needs another isolation level, or if it has
	// returned after the end of its context.
	err = it.acceptIgnored(err)
	err = it.requireEntity(err)
	err = a.handlerTx.CheckRefusal(err)
	err = a.watch.EndMessage(err)
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		if inBatch && errors.Is(context.Cause(ctx), ErrTimeout) {
			return timeoutError(a.timeout, err)
		}
		return err
	}
	if it.ignored {
		return nil
	}

	if it.hasEntity() {
		a.checkWork(it, value != nil || usedTx())
	}

	// A result is stored with the claim, so that duplicates get it too.
	if value == nil {
		return nil
	}
	a.results[index] = value
	session, err := a.bind()
	if err != nil {
		return err
	}
	return session.SetResult(ctx, claim, value)
}
