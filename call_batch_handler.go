package yekbar

import (
	"context"
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar/internal/run/handling"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// transactBatch calls h once, with all new messages.
func transactBatch[Tx any](s Store[Tx], h BatchHandler[Tx]) transactFunc {
	return transactWith(s, func(ctx context.Context, tx Tx, a *attempt) error {
		order, err := a.admit(ctx)
		if err != nil || len(order) == 0 {
			return err
		}
		ms := make([]*Message, len(order))
		memory := messageids.MemoryFrom(ctx)
		for i, index := range order {
			if err := a.items[index].noEntity; err != nil && len(order) > 1 {
				return a.blame(index, err) // the handler gets it alone, and may ignore it then
			}
			ms[i] = a.items[index].message.handlerCopy()
			a.items[index].given = ms[i]
			memory.SetIdentity(ms[i], a.claims[index].MessageID)
		}
		cause := Cause{Consumer: a.claims[order[0]].Consumer}
		var only any // the message, if there is only one
		if len(order) == 1 {
			cause.Message = a.items[order[0]].shown
			cause.MessageID = a.claims[order[0]].MessageID
			only = a.items[order[0]].message
		}
		ctx = WithCause(ctx, cause)
		err = protect(ctx, a.hangs, a.handlerCall(), func() error {
			defer handling.Begin(ctx, only, a.limit())()
			err := a.handlerScope(ctx).run(func(ctx context.Context) error { return h(handling.Wrap(ctx), tx, ms) })
			if len(order) > 1 {
				return err // also ErrIgnored: the handler may not have reached the other messages
			}
			it := a.items[order[0]]
			return it.requireEntity(it.acceptIgnored(err))
		})
		err = a.checkRefusal(err)
		if err == nil {
			return ctx.Err() // as in callHandler
		}
		ofOne := (*BatchError)(nil)
		if !errors.As(err, &ofOne) {
			return err
		}
		if ofOne.Index < 0 || ofOne.Index >= len(order) {
			// Only the text is kept: nobody knows which message the error
			// is about.
			return fmt.Errorf("yekbar: the BatchHandler got %d messages and blames the one at index %d: %v", len(order), ofOne.Index, ofOne.Err) //nolint:errorlint // see above
		}
		return a.blame(order[ofOne.Index], ofOne.Err)
	})
}
