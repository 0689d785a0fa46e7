package claims

import (
	"context"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
)

// Window is a copy of what the database says about deleted claims. It has
// all claims since the watermark. Older ones may have been deleted.
type Window struct {
	store yekbar.RetentionStore // nil: no claims are deleted
	p     Consumer

	mu     sync.Mutex
	last   yekbar.Window
	readAt time.Time // by this machine's clock
}

func NewWindow(store yekbar.RetentionStore, p Consumer) *Window {
	return &Window{store: store, p: p}
}

func (x *Window) set(v yekbar.Window) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.last, x.readAt = v, time.Now()
}

// Now returns the watermark as last read, and the approximate time of the
// database's clock. ok is false if it was never read.
func (x *Window) Now() (watermark, now time.Time, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.last.Watermark, x.last.Now.Add(time.Since(x.readAt)), !x.readAt.IsZero()
}

// Watermark returns the watermark as last read, or the zero time.
func (x *Window) Watermark() time.Time {
	watermark, _, _ := x.Now()
	return watermark
}

// Age returns how long ago the watermark was read.
func (x *Window) Age() time.Duration {
	x.mu.Lock()
	defer x.mu.Unlock()
	return time.Since(x.readAt)
}

// Read moves the watermark forward, as the retention says, and reads the
// one that is in force.
func (x *Window) Read(ctx context.Context) error {
	if x.store == nil {
		return nil
	}
	v, err := x.store.Watermark(ctx, x.p.Name(), x.p.Retention())
	if err == nil {
		x.set(v)
	}
	return err
}
