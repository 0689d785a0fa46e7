package yekbar

import (
	"context"
	"errors"
	"slices"

	"github.com/yekbar-go/yekbar/internal/run/handling"
	"github.com/yekbar-go/yekbar/internal/run/sessions"
)

// transactStatements asks h for the statements of all messages, and then lets the store
// run them.
func transactStatements[Tx any](store Store[Tx], s StatementStore, h StatementHandler) transactFunc {
	return func(ctx context.Context, a *attempt) ([]Claimed, error) {
		a.started = true
		index := 0
		ss := make([][]Statement, len(a.claims))
		handlerCtx, done := a.timer.beforeConnecting(ctx)
		err := protect(handlerCtx, a.hangs, a.handlerCall(), func() (err error) {
			for index = range ss {
				it := a.items[index]
				ctx := WithCause(handlerCtx, Cause{Consumer: it.claim.Consumer, Message: it.shown, MessageID: it.claim.MessageID})
				var foreign error
				err = statementScope(ctx).run(func(ctx context.Context) (err error) {
					defer handling.Begin(ctx, it.message, a.limit())()
					foreign = a.config.checkTenant(handlerCtx, it.shown)
					if foreign == nil {
						ss[index], err = h(ctx, it.message.handlerCopy())
					}
					return err
				})
				if foreign != nil {
					return foreign
				}
				if a.items[index].acceptIgnored(err) != nil {
					return err
				}
				if a.items[index].ignored {
					ss[index] = nil
				}
			}
			return nil
		})
		if err = done(err); err != nil {
			return nil, a.blame(index, err)
		}

		// Some messages need more than one claim and their statements, and so an open transaction.
		needsMore := func(it *item) bool { return it.held != nil || it.plainKey != "" || a.needsNote(it) }
		if slices.ContainsFunc(a.items, needsMore) {
			if len(a.items) > 1 {
				return nil, errDivide
			}
			claimed, err := transactWith(store, func(ctx context.Context, _ Tx, a *attempt) error { return a.execute(ctx, ss[0]) })(ctx, a)
			if !errors.Is(err, ErrUnsupported) {
				return claimed, err
			}
			if held := a.items[0].held; held != nil {
				held.claimed = Claimed{} // processUnder claims it afterwards
			}
		}
		return s.AttemptStatements(ctx, a.claims, ss)
	}
}

// execute runs statements in the open transaction. It returns ErrUnsupported if the store can't.
func (a *attempt) execute(ctx context.Context, statements []Statement) error {
	session, err := a.bind()
	if err != nil {
		return err
	}

	executor, ok := session.(sessions.Executor[Statement])
	if !ok {
		return ErrUnsupported
	}
	return executor.Execute(ctx, statements)
}
