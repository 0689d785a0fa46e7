// Package survey gives a worker the consumers and the counts of held messages, at a cost
// that doesn't grow with the tables.
//
// It uses a yekbar.Surveyor only if that is the very store which has the slower method. A
// wrapper that has only the slower method is asked, and not the store behind it.
package survey

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
)

// Consumers returns all consumers. Their counts of held messages may be missing.
func Consumers(ctx context.Context, store yekbar.OperatorStore) ([]yekbar.ConsumerStatus, error) {
	if s, ok := store.(yekbar.Surveyor); ok {
		return s.ListConsumers(ctx)
	}
	return store.Consumers(ctx)
}

// Watermark returns a consumer's watermark, and doesn't advance it.
func Watermark(ctx context.Context, store yekbar.OperatorStore, consumer string) (time.Time, error) {
	all, err := Consumers(ctx, store)
	for _, c := range all {
		if c.Name == consumer {
			return c.Watermark, err
		}
	}
	return time.Time{}, err
}
