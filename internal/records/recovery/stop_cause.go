package recovery

import (
	"context"
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar"
)

// ErrNeighbourHasGap is the cause of a shutdown after one worker has returned yekbar.ErrBehindBroker.
// It wraps context.Canceled, because many libraries return the cause in its place.
var ErrNeighbourHasGap = fmt.Errorf("another worker misses claims: %w", context.Canceled)

// StopCause returns the cause with which to cancel the other parts of a process, after one has
// failed with err. It is nil for an ordinary error.
func StopCause(err error) error {
	if errors.Is(err, yekbar.ErrBehindBroker) {
		return ErrNeighbourHasGap
	}
	return nil
}
