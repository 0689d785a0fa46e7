package worker

import (
	"context"
	"sync"
)

// leftRecords are the starts and flags in the AttemptStore that this worker could not remove.
// They would look like a crash. So the worker retries their removal until it stops, even after
// their messages are settled.
type leftRecords struct {
	byID sync.Map // to the removal
}

// A removal removes one record.
type removal func(context.Context) error

// remove runs a removal, and remembers it if it fails. again says that it had failed before.
func (l *leftRecords) remove(ctx context.Context, id string, r removal) (again bool, err error) {
	ctx, cancel := recordContext(ctx)
	defer cancel()
	if err := r(ctx); err != nil {
		_, again = l.byID.Swap(id, r)
		return again, err
	}
	l.byID.Delete(id)
	return false, nil
}

// retry removes the record with this ID, if it is left.
func (l *leftRecords) retry(ctx context.Context, id string) (err error) {
	if r, left := l.byID.Load(id); left {
		_, err = l.remove(ctx, id, r.(removal))
	}
	return err
}

// retryAll removes the records that are left, until one fails.
func (l *leftRecords) retryAll(ctx context.Context) {
	l.byID.Range(func(id, _ any) bool { return l.retry(ctx, id.(string)) == nil })
}
