package wait

import (
	"context"
	"time"
)

// Beyond returns a context that ends d after ctx has ended. It has the values of ctx.
func Beyond(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		For(longer, d)
		cancel()
	})

	return longer, func() {
		stop()
		cancel()
	}
}
