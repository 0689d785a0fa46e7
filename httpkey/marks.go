package httpkey

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/generation"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// Effects and messages of the outbox get IDs that are derived from the request's key. Other
// systems remember these IDs for longer than the key is kept. So a request that derives
// an ID leaves a mark, and a later request with its key gets other IDs.

// markRetention is how much longer than its key a mark is kept. It is the default
// retention of the consumers that get the messages.
const markRetention = 30 * 24 * time.Hour

// marksName returns the consumer's name under which marks are stored.
func (h *Handler[Tx]) marksName() string {
	const suffix, longestName = "/used-keys", 255
	name := h.consumer.Name()
	if len(name+suffix) > longestName {
		name = messageids.Derive(name)
	}
	return name + suffix
}

// markIfIDsAreDerived prepares the transaction of a request that has a key.
//
// With pgx, a function may add a message while it has open rows. The mark can't be written
// then. So after a mark has failed, the next try writes it before it calls the function.
func (h *Handler[Tx]) markIfIDsAreDerived(ctx context.Context, tx Tx, x *exchange) (err error) {
	if h.config.Retention == yekbar.KeepForever {
		return nil
	}
	cause, _ := yekbar.CauseFrom(ctx)
	memory := messageids.MemoryFrom(ctx)
	memory.FindGenerationBy(func(ctx context.Context) (int, error) {
		session, err := storage.Bind(h.store, tx)
		if err != nil {
			return 0, err
		}
		n, err := generation.Mark(ctx, session, h.marksName(), yekbar.Claim{Consumer: cause.Consumer, MessageID: cause.MessageID, Wait: time.Second})
		if err != nil && !x.markFailed.Swap(true) && yekbar.CountsAsAttempt(err) {
			err = fmt.Errorf("%w: %w", yekbar.ErrTransient, err)
		}
		return n, err
	})
	if x.markFailed.Load() {
		_, err = memory.Generation(ctx, cause.MessageID)
	}
	return err
}
