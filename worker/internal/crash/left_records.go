package crash

import (
	"context"
	"sync"

	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// LeftRecords has the starts and crash markers that this worker could not remove from the
// store. They would look like a crash. So the worker retries their removal until it stops,
// even after their messages are settled.
type LeftRecords struct {
	byID sync.Map // the Removal of each record
}

// A Removal removes one record.
type Removal func(context.Context) error

// Remove runs a removal, and remembers it if it fails. failedAgain says that it had failed before.
func (l *LeftRecords) Remove(ctx context.Context, id string, remove Removal) (failedAgain bool, err error) {
	ctx, cancel := request.Detached(ctx)
	defer cancel()

	if err := remove(ctx); err != nil {
		_, failedAgain = l.byID.Swap(id, remove)
		return failedAgain, err
	}

	l.byID.Delete(id)
	return false, nil
}

// Retry removes the record with this ID, if it is left.
func (l *LeftRecords) Retry(ctx context.Context, id string) error {
	remove, isLeft := l.byID.Load(id)
	if !isLeft {
		return nil
	}

	_, err := l.Remove(ctx, id, remove.(Removal))
	return err
}

// RetryAll removes the records that are left. It stops at the first failure.
func (l *LeftRecords) RetryAll(ctx context.Context) {
	l.byID.Range(func(id, _ any) bool { return l.Retry(ctx, id.(string)) == nil })
}
