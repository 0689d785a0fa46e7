package yekbar

import (
	"context"
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar/internal/run/handling"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// transactBatch returns the transactFunc for a BatchHandler. It calls h once, with all new messages.
func transactBatch[Tx any](s Store[Tx], h BatchHandler[Tx]) transactFunc {
	return transactWith(s, func(ctx context.Context, tx Tx, a *attempt) error {
		order, err := a.admit(ctx)
		if err != nil || len(order) == 0 {
			return err
		}
		messages, err := a.handlerCopies(ctx, order)
		if err != nil {
			return err
		}

		// The cause names a message only if the handler gets no other. The worker is told the same.
		first := a.items[order[0]]
		cause := Cause{Consumer: first.claim.Consumer}
		var onlyMessage any
		if len(order) == 1 {
			cause = first.cause()
			onlyMessage = first.message
		}
		ctx = WithCause(ctx, cause)

		err = a.protect(ctx, a.handlerCall(), func() error {
			end := handling.Begin(a.worker, onlyMessage, a.limit())
			defer end()
			err := a.handlerTx.HandlerScope(ctx).Run(func(ctx context.Context) error {
				return h(handling.Wrap(ctx), tx, messages)
			})

			// With several messages, even ErrIgnored fails the transaction: the handler may not
			// have reached the other messages.
			if len(order) > 1 {
				return err
			}
			return first.requireEntity(first.acceptIgnored(err))
		})
		err = a.handlerTx.CheckRefusal(err)
		if err := a.watch.EndMessage(err); err != nil {
			return a.translateBatchError(err, order)
		}

		// A handler that returns after the end of its context must not commit.
		return ctx.Err()
	})
}

// handlerCopies returns the messages of these items for a BatchHandler.
func (a *attempt) handlerCopies(ctx context.Context, order []int) ([]*Message, error) {
	messages := make([]*Message, len(order))
	memory := messageids.MemoryFrom(ctx)
	for i, index := range order {
		it := a.items[index]

		// A message without its entity must leave the batch. The handler then gets it alone, and
		// may ignore it.
		if it.noEntity != nil && len(order) > 1 {
			return nil, a.blame(index, it.noEntity)
		}

		it.given = it.storable.handlerCopy()
		messages[i] = it.given
		memory.SetIdentity(it.given, it.claim.MessageID)
	}
	return messages, nil
}

// translateBatchError turns the index in a handler's *BatchError, which counts the handler's
// messages, into the index of the attempt's item. It returns other errors as they are.
func (a *attempt) translateBatchError(err error, order []int) error {
	var batchErr *BatchError
	if !errors.As(err, &batchErr) {
		return err
	}

	if batchErr.Index < 0 || batchErr.Index >= len(order) {
		// Only the text is kept, because nobody knows which message the error is about.
		return fmt.Errorf("yekbar: the BatchHandler got %d messages and blames the one at index %d: %v", len(order), batchErr.Index, batchErr.Err) //nolint:errorlint // see above
	}
	return a.blame(order[batchErr.Index], batchErr.Err)
}
