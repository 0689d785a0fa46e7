package crash

import (
	"context"
	"sync"

	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// LeftRecords are the starts and flags in the AttemptStore that this worker could not remove.
// They would look like a crash. So the worker retries their removal until it stops, even after
// their messages are settled.
type LeftRecords struct {
	byID sync.Map // to the removal
}

// A Removal removes one record.
type Removal func(context.Context) error

// Remove runs a removal, and remembers it if it fails. again says that it had failed before.
func (l *LeftRecords) Remove(ctx context.Context, id string, r Removal) (again bool, err error) {
	ctx, cancel := request.Detached(ctx)
	defer cancel()
	if err := r(ctx); err != nil {
		_, again = l.byID.Swap(id, r)
		return again, err
	}
	l.byID.Delete(id)
	return false, nil
}

// Retry removes the record with this ID, if it is left.
func (l *LeftRecords) Retry(ctx context.Context, id string) (err error) {
	if r, left := l.byID.Load(id); left {
		_, err = l.Remove(ctx, id, r.(Removal))
	}
	return err
}

// RetryAll removes the records that are left, until one fails.
func (l *LeftRecords) RetryAll(ctx context.Context) {
	l.byID.Range(func(id, _ any) bool { return l.Retry(ctx, id.(string)) == nil })
}
