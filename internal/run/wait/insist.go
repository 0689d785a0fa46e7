package wait

import (
	"context"
	"sync"
	"time"
)

// FirstTry limits the first try of a request that may rightly take long.
const FirstTry = 25 * time.Second

// Insist makes a request that may rightly take long, and is safe to repeat. Nothing tells a slow
// server from a connection that has gone silent. So Insist gives the request up after [FirstTry],
// and makes it again with twice the time, until a try ends in time.
func Insist(ctx context.Context, request func(context.Context) error) error {
	return InsistOnProgress(ctx, func() time.Time { return time.Time{} }, request)
}

// InsistOnProgress is [Insist] for work that makes many requests. The time of a try counts from its
// last answer, which lastAnswer returns.
func InsistOnProgress(ctx context.Context, lastAnswer func() time.Time, work func(context.Context) error) error {
	for limit := FirstTry; ; limit *= 2 {
		// The context gets no deadline, which would replace the store's own limit for connecting.
		try, cancel := context.WithCancel(ctx)
		var watch sync.WaitGroup
		watch.Go(func() {
			left := limit
			for left > 0 && For(try, left) {
				left = limit - time.Since(lastAnswer())
			}
			cancel()
		})

		err := work(try)
		inTime := try.Err() == nil
		cancel()
		watch.Wait()

		if inTime || ctx.Err() != nil {
			return err
		}
	}
}
