package adapter

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/yekbar-go/yekbar/broker"
)

// maxLosses limits the memory of a source whose losses nobody stores.
const maxLosses = 1000

// Losses holds the losses that a source has found, until its worker has stored them. The zero
// value is ready, and safe for concurrent use.
type Losses struct {
	mu      sync.Mutex
	keep    func(context.Context, []broker.Loss) error
	pending []broker.Loss
}

// Watch sets the function with which Flush stores losses, also those that were added earlier.
func (l *Losses) Watch(w broker.LossWatch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keep = w.Keep
}

// Add notes a loss for the next Flush. It doesn't block.
func (l *Losses) Add(loss broker.Loss) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.pending) < maxLosses && !slices.Contains(l.pending, loss) {
		l.pending = append(l.pending, loss)
	}
}

// Pending reports whether a loss is not stored yet.
func (l *Losses) Pending() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.pending) > 0
}

// Flush returns when all losses that were added before it are stored. If ctx ends first, the error
// is broker.ErrOutage, and the source must not move on. Without Watch it does nothing.
func (l *Losses) Flush(ctx context.Context) error {
	l.mu.Lock()
	keep := l.keep
	found := slices.Clone(l.pending)
	l.mu.Unlock()
	if keep == nil || len(found) == 0 {
		return nil
	}

	// keep may wait long for the database. It runs without the lock, so that Add doesn't block.
	if err := keep(ctx, found); err != nil {
		return fmt.Errorf("%w: the source waits until the database has stored a loss of messages: %w", broker.ErrOutage, err)
	}

	// Losses that were added meanwhile stay for the next Flush.
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending = slices.DeleteFunc(l.pending, func(loss broker.Loss) bool { return slices.Contains(found, loss) })
	return nil
}
