package storage

import (
	"context"
	"time"
)

// retention deletes applied claims that are older than yekbar.Config.Retention.
type retention interface {
	// Watermark advances the watermark and returns the current one. The zero time
	// means that none has been published. It must be called before Prune deletes
	// anything.
	//
	// The watermark advances to the database's time minus retention, with these
	// limits. It never goes back, and never lies before the consumer was first
	// seen. Between two calls it advances at most twice as far as time has passed,
	// and more than ten minutes count as ten: so if a consumer was down for a long
	// time, no claim is deleted that a redelivery still needs. With KeepForever it
	// doesn't advance.
	Watermark(ctx context.Context, consumer string, retention time.Duration) (Window, error)
	// Prune deletes up to limit claims that were applied before a watermark that
	// was published at least a minute ago, with their results and attempts.
	//
	// Each call looks at a limited number of claims, and the next call continues
	// there; more is true until the last one is reached. Only one process at a
	// time prunes a consumer: for others Prune returns 0 and false.
	Prune(ctx context.Context, consumer string, limit int) (deleted int, more bool, err error)

	// PruneRests reports whether a call of Prune can wait, because few claims have expired since
	// the latest pass. The answer true may be as old as the store's last call of Watermark.
	//
	// Prune itself never rests, so an operator can delete claims at any time.
	PruneRests(ctx context.Context, consumer string, retention time.Duration) (bool, error)
}

// A Window is the time for which a consumer can recognise duplicates.
type Window struct {
	// Watermark is the time before which claims may have been deleted. If the
	// broker received a message before it, and the message has no claim, it may
	// have been applied.
	Watermark time.Time
	// Now is the time of the database's clock.
	Now time.Time
}
