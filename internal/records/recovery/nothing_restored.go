package recovery

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// RecordNothingRestored writes the audit entry of yekbar recover --nothing-restored.
func RecordNothingRestored(ctx context.Context, store storage.Backend, detail []byte, by yekbar.Actor) error {
	return store.Record(ctx, yekbar.AuditEntry{Action: audit.NothingRestored, Consumer: audit.Everyone, MessageID: audit.NothingRestored, By: by, Detail: detail})
}

// ExplainedUntil returns the time before which a missing claim is no sign of a restore: a person
// has said so, or a test has reset the tables. A restore to an earlier moment takes that entry away.
func ExplainedUntil(ctx context.Context, store storage.Backend) (time.Time, error) {
	filter := yekbar.AuditFilter{Consumer: audit.Everyone, MessageID: audit.NothingRestored, Limit: 1}
	if at, err := lastTime(ctx, store, filter, audit.NothingRestored); err != nil || !at.IsZero() {
		return at, err
	}

	// The entry of a reset can have the time at which it began to wait for running handlers.
	at, err := ResetAt(ctx, store)
	if err != nil || at.IsZero() {
		return at, err
	}
	return at.Add(time.Second), nil
}

// ResetAt returns when yekbartest.Reset has emptied the tables, or the zero time. The audit log of
// a test is short, so it reads only the newest entries.
func ResetAt(ctx context.Context, store storage.Backend) (time.Time, error) {
	return lastTime(ctx, store, yekbar.AuditFilter{Limit: 1000}, audit.Reset)
}

func lastTime(ctx context.Context, store storage.Backend, filter yekbar.AuditFilter, action string) (time.Time, error) {
	filter.NoDetail = true
	for e, err := range store.Audit(ctx, filter) {
		if err != nil {
			return time.Time{}, err
		}
		if e.Action == action {
			return e.At, nil
		}
	}
	return time.Time{}, nil
}
