package claims

import (
	"context"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage"
)

// A Window is the worker's copy of the consumer's watermark. The database has all claims since the
// watermark. Older claims may have been pruned. A Window is safe for concurrent use.
type Window struct {
	store    storage.Backend
	consumer Consumer

	mu     sync.Mutex
	last   storage.Window
	readAt time.Time // by this machine's clock
}

// NewWindow returns a Window that is empty until [Window.Advance].
func NewWindow(store storage.Backend, consumer Consumer) *Window {
	return &Window{store: store, consumer: consumer}
}

// Advance has the store move the watermark forward, as the consumer's retention says. It keeps a copy
// of the watermark that is then in force.
func (w *Window) Advance(ctx context.Context) error {
	window, err := w.store.Watermark(ctx, w.consumer.Name(), w.consumer.Retention())
	if err != nil {
		return err
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.last = window
	w.readAt = time.Now()
	return nil
}

// Now returns the watermark as last read, and the approximate time of the database's clock. ok is
// false if the watermark was never read.
func (w *Window) Now() (watermark, now time.Time, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	now = w.last.Now.Add(time.Since(w.readAt))
	return w.last.Watermark, now, !w.readAt.IsZero()
}

// Watermark returns the watermark as last read, or the zero time.
func (w *Window) Watermark() time.Time {
	watermark, _, _ := w.Now()
	return watermark
}

// Age returns how long ago the watermark was read.
func (w *Window) Age() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.readAt)
}
