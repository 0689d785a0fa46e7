// Package generation keeps derived IDs apart when a message's claim was pruned and the
// message takes effect again. Its first time is generation 0, the next one 1, and so on.
//
// A generation is left only on evidence: a row that it wrote is older than the consumer's
// watermark. The evidence is in the database, and the clock is not asked. So a handler
// that runs again after a lost COMMIT finds the same generation, and derives the same IDs.
package generation

import (
	"context"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// Pruned reports whether a claim that consumer's handler has found was written for an
// earlier generation of its message. A younger claim has another cause: a person made the
// consumer forget the message, or the handler has committed a part by itself.
func Pruned(ctx context.Context, s storage.Session, consumer string, found yekbar.Claimed) (bool, error) {
	if found.Fresh || found.At.IsZero() {
		return false, nil
	}
	watermark, err := s.ReadWatermark(ctx, consumer)
	return err == nil && found.At.Before(watermark), err
}

// Mark returns the generation of a message, and leaves evidence of it: a claim under the
// name marks, which the caller must keep for longer than the message's own.
func Mark(ctx context.Context, s storage.Session, marks string, claim yekbar.Claim) (generation int, err error) {
	first := messageids.Derive(claim.MessageID)
	for ; ; generation++ {
		found, err := s.Claim(ctx, yekbar.Claim{Consumer: marks, MessageID: messageids.InGeneration(first, generation), Wait: claim.Wait})
		if err != nil {
			return 0, err
		}
		if pruned, err := Pruned(ctx, s, claim.Consumer, found); !pruned {
			return generation, err
		}
	}
}
