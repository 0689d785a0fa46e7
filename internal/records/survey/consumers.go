// Package survey gives a worker the consumers and the counts of held messages, at a cost
// that doesn't grow with the tables.
package survey

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// Watermark returns a consumer's watermark, and doesn't advance it.
func Watermark(ctx context.Context, store storage.Backend, consumer string) (time.Time, error) {
	all, err := store.ListConsumers(ctx)
	for _, c := range all {
		if c.Name == consumer {
			return c.Watermark, err
		}
	}
	return time.Time{}, err
}

// removalLook is how many of a consumer's newest audit entries are searched for its removal.
const removalLook = 1000

// RemovedSince reports whether a person has confirmed a consumer's removal after its last sign of life.
func RemovedSince(ctx context.Context, store storage.Backend, consumer string, seenAt time.Time) (bool, error) {
	for e, err := range store.Audit(ctx, yekbar.AuditFilter{Consumer: consumer, NoDetail: true, Limit: removalLook}) {
		if err != nil || e.At.Before(seenAt) {
			return false, err
		}
		if e.Action == audit.ConfirmRemoval {
			return true, nil
		}
	}
	return false, nil
}
