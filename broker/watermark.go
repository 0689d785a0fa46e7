package broker

import (
	"context"
	"time"
)

type watermarkKey struct{}

// WithWatermark returns a context that asks [Positioner.Acknowledged] to leave out the messages
// that the broker received before the watermark. Their claims may have been pruned, so a missing
// one is no sign of a restore.
//
// The watermark is no argument, because users implement Acknowledged in their wrappers of a source.
// The context passes through such a wrapper unchanged.
func WithWatermark(ctx context.Context, watermark time.Time) context.Context {
	return context.WithValue(ctx, watermarkKey{}, watermark)
}

// BeforeWatermark reports whether Acknowledged should leave a message out. received is the time
// that [Stamped] would return, or the zero time.
func BeforeWatermark(ctx context.Context, received time.Time) bool {
	watermark, _ := ctx.Value(watermarkKey{}).(time.Time)
	return !received.IsZero() && received.Before(watermark)
}
