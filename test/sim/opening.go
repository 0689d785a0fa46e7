package sim

import (
	"context"

	"github.com/yekbar-go/yekbar/broker"
)

// opener returns the function that opens a source or a publisher. down is the result of the
// first try, which is made under the lock and so can't use the network.
func opener[T any](p *process, down bool) func(context.Context, T) (T, error) {
	first := true
	return func(ctx context.Context, v T) (T, error) {
		if !first {
			return call(ctx, p, receives, "open", func(context.Context) (T, error) { return v, nil })
		}
		first = false
		if down {
			return v, broker.ErrOutage
		}
		return v, nil
	}
}
