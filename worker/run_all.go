package worker

import (
	"context"
	"errors"
	"sync"

	"github.com/yekbar-go/yekbar/internal/records/recovery"
)

// A Runner is a Worker, an outbox relay or a similar service. Run blocks until
// ctx ends and everything that it began is settled.
type Runner interface {
	Run(ctx context.Context) error
}

var _ Runner = (*Worker)(nil)

// RunAll runs all Runners until ctx ends or one of them fails. Then it ends the
// others, waits for them, and returns all errors.
func RunAll(ctx context.Context, rs ...Runner) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	errs := make([]error, len(rs))
	var group sync.WaitGroup
	for i, r := range rs {
		group.Go(func() {
			errs[i] = r.Run(ctx)
			if errs[i] != nil {
				// The cause tells the others if this Runner has found a restored database.
				cancel(recovery.StopCause(errs[i]))
			}
		})
	}

	group.Wait()
	return errors.Join(errs...)
}
