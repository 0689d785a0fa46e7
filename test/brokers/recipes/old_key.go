package recipes

import (
	"context"

	"github.com/yekbar-go/yekbar"
)

// withOldKey calls h only in the transaction that has the message's old claim. So it doesn't
// matter which release gets which copy. docs/moving.md shows this code.
func withOldKey[Tx any](old *yekbar.Consumer[Tx], h yekbar.Handler[Tx]) yekbar.Handler[Tx] {
	return func(ctx context.Context, tx Tx, m *yekbar.Message) error {
		claim, err := old.Identify(m)
		if err != nil {
			return err
		}
		if own, _ := yekbar.CauseFrom(ctx); own.MessageID != claim.MessageID {
			result, err := old.ClaimTx(ctx, tx, m)
			if err != nil || result.Outcome != yekbar.Applied {
				return err // nil for a duplicate
			}
		}
		return h(ctx, tx, m)
	}
}
