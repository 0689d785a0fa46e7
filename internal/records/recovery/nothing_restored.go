package recovery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
)

// RecordNothingRestored writes the audit entry of yekbar recover --nothing-restored.
func RecordNothingRestored(ctx context.Context, store yekbar.OperatorStore, detail []byte, by yekbar.Actor) error {
	return store.Record(ctx, yekbar.AuditEntry{Action: audit.NothingRestored, Consumer: everyone, MessageID: audit.NothingRestored, By: by, Detail: detail})
}

// NothingRestoredAt returns the time of the newest such entry, or the zero time.
func NothingRestoredAt(ctx context.Context, store yekbar.OperatorStore) (time.Time, error) {
	return lastTime(ctx, store, audit.NothingRestored)
}

func lastTime(ctx context.Context, store yekbar.OperatorStore, action string) (time.Time, error) {
	for e, err := range store.Audit(ctx, yekbar.AuditFilter{Consumer: everyone, MessageID: action, NoDetail: true, Limit: 1}) {
		if err != nil {
			return time.Time{}, err
		}
		return e.At, nil
	}
	return time.Time{}, nil
}

// ErrNeighbourHasGap is the cause of a shutdown after one worker has returned yekbar.ErrBehindBroker.
// It wraps context.Canceled, because many libraries return the cause in its place.
var ErrNeighbourHasGap = fmt.Errorf("%w", context.Canceled)

// StopCause returns the cause with which to cancel the other parts of a process, after one has
// failed with err. It is nil for an ordinary error.
func StopCause(err error) error {
	if errors.Is(err, yekbar.ErrBehindBroker) {
		return ErrNeighbourHasGap
	}
	return nil
}
