package yekbar

import (
	"context"
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar/internal/run/handling"
	"github.com/yekbar-go/yekbar/internal/run/mark"
)

// transactStatements returns the transactFunc for a StatementHandler. It asks h for the statements
// of all messages, before anybody knows which are duplicates. The store then sends the statements
// together with the claims. The statements of a duplicate have no effect.
func transactStatements[Tx any](store Store[Tx], s statementStore, h StatementHandler) transactFunc {
	return func(ctx context.Context, a *attempt) ([]Claimed, error) {
		a.started = true
		statements, err := a.collectStatements(ctx, h)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(a.items, a.needsOpenTx) {
			return s.AttemptStatements(ctx, a.claims, statements)
		}

		// A message that needs an open transaction runs alone.
		if len(a.items) > 1 {
			return nil, errDivide
		}
		transact := transactWith(store, func(ctx context.Context, _ Tx, a *attempt) error {
			return a.execute(ctx, statements[0])
		})
		return transact(ctx, a)
	}
}

// collectStatements returns the statements of each item. It needs no connection.
func (a *attempt) collectStatements(ctx context.Context, h StatementHandler) ([][]Statement, error) {
	statements := make([][]Statement, len(a.items))
	handlerCtx, done := a.timer.beforeConnecting(ctx)

	// index is declared outside the loop, so that it names the failed item after a panic too.
	index := 0
	err := a.protect(handlerCtx, a.handlerCall(), func() (err error) {
		for index = range statements {
			statements[index], err = a.statementsOf(handlerCtx, h, a.items[index])
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err := done(err); err != nil {
		return nil, a.blame(index, mark.FromHandler(err))
	}
	return statements, nil
}

// statementsOf checks the tenant of one item, and calls h. An ignored message has no statements.
func (a *attempt) statementsOf(ctx context.Context, h StatementHandler, it *item) ([]Statement, error) {
	var (
		statements []Statement
		tenantErr  error
	)
	err := a.handlerTx.StatementScope(WithCause(ctx, it.cause())).Run(func(scoped context.Context) (err error) {
		end := handling.Begin(a.worker, it.message, a.limit())
		defer end()

		tenantErr = a.config.checkTenant(ctx, it.shown)
		if tenantErr == nil {
			statements, err = h(scoped, it.storable.handlerCopy())
		}
		return err
	})
	if tenantErr != nil {
		return nil, tenantErr
	}

	err = it.acceptIgnored(err)
	err = a.handlerTx.CheckRefusal(err)
	if err != nil || it.ignored {
		return nil, err
	}
	return statements, nil
}

// needsOpenTx reports whether the item needs a second claim or a note. AttemptStatements can write
// neither.
func (a *attempt) needsOpenTx(it *item) bool {
	return it.held != nil || it.plainKey != "" || a.needsNote(it)
}

// execute runs statements in the open transaction.
func (a *attempt) execute(ctx context.Context, statements []Statement) error {
	session, err := a.bind()
	if err != nil {
		return err
	}

	executor, ok := session.(statementSession)
	if !ok {
		return fmt.Errorf("yekbar: a %T can't run statements: %w", session, ErrUnsupported)
	}
	return executor.Execute(ctx, statements)
}
