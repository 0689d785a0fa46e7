package yekbar

import (
	"context"
	"errors"

	"github.com/yekbar-go/yekbar/internal/run/handling"
)

// transactEach calls h for each new message, one after the other.
func transactEach[Tx any](s Store[Tx], h ResultHandler[Tx]) transactFunc {
	return transactWith(s, func(ctx context.Context, tx Tx, a *attempt) error {
		order, calls, err := a.prepareCalls(ctx)
		if err != nil {
			return err
		}
		index := 0
		err = protect(ctx, a.hangs, a.handlerCall(), func() error {
			for _, index = range order {
				if err := calls.call(ctx, index, func() error { return callHandler(ctx, tx, h, a, index) }); err != nil {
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
	order, err := a.admit(ctx)
	return order, handlerCalls{attempt: a}, err // it removes no item, because the versions are raised
}

// callHandler calls h for one message and stores the result that h returns.
func callHandler[Tx any](ctx context.Context, tx Tx, h ResultHandler[Tx], a *attempt, index int) error {
	it := a.items[index]
	m, claim := it.message, a.claims[index]
	ctx = WithCause(ctx, Cause{Consumer: claim.Consumer, Message: it.shown, MessageID: claim.MessageID})
	if len(a.claims) > 1 { // the time of ctx is for the whole batch
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, a.timeout, ErrTimeout)
		defer cancel()
	}
	var used func() bool
	if it.raised {
		used = a.watchUse()
	}
	it.given = m.handlerCopy()
	var value []byte
	err := a.handlerScope(ctx).run(func(ctx context.Context) (err error) {
		defer handling.Begin(ctx, m, a.timeout)()
		value, err = h(handling.Wrap(ctx), tx, it.given)
		return err
	})
	err = a.checkRefusal(it.requireEntity(it.acceptIgnored(err)))
	if err == nil {
		err = ctx.Err() // a handler that ignores its context and returns too late must not commit
	}
	if err != nil {
		if len(a.claims) > 1 && errors.Is(context.Cause(ctx), ErrTimeout) {
			err = timeoutError(a.timeout, err)
		}
		return err
	}
	if it.raised && !it.ignored && a.useful.looksIgnored(it.given.Type, value != nil || used()) {
		a.warn(ignoredWithNil, it, "type", it.given.Type)
	}
	if value == nil || it.ignored {
		return nil
	}
	a.results[index] = value
	session, err := a.bind()
	if err != nil {
		return err
	}
	return session.SetResult(ctx, claim, value)
}
