package prune

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/survey"
)

// An acknowledged message without a claim is a sign of a restore, unless it is so old that its
// claim may have been pruned. Only the adapter knows its age. The watermark reaches it in the
// context, which also passes through a user's wrapper of the source.

type watermarkKey struct{}

// WithWatermark returns a context for broker.Positioner.Acknowledged. With it, Yekbar's adapters
// leave out the messages that their broker received before the watermark.
func WithWatermark(ctx context.Context, watermark time.Time) context.Context {
	return context.WithValue(ctx, watermarkKey{}, watermark)
}

// TooOld reports whether Acknowledged leaves a message out. The zero time is an unknown one.
func TooOld(ctx context.Context, received time.Time) bool {
	watermark, _ := ctx.Value(watermarkKey{}).(time.Time)
	return !received.IsZero() && received.Before(watermark)
}

// ReadWatermark returns a consumer's watermark, and doesn't advance it.
func ReadWatermark(ctx context.Context, store yekbar.OperatorStore, consumer string) (time.Time, error) {
	all, err := survey.Consumers(ctx, store)
	for _, c := range all {
		if c.Name == consumer {
			return c.Watermark, err
		}
	}
	return time.Time{}, err
}
