package httpkey

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
)

// logOverloadEvery is the shortest time between two lines of an overloadLog.
const logOverloadEvery = 10 * time.Second

// An overloadLog logs the requests that found no room. A line for each of them would take the time
// that the other requests need.
type overloadLog struct {
	mu       sync.Mutex
	nextLine time.Time
	unlogged int
}

// isOverload reports whether a request has failed because others had all connections.
func isOverload(err error) bool {
	var busy *yekbar.BusyError
	return errors.As(err, &busy) && !busy.Handler
}

func (o *overloadLog) refused(ctx context.Context, log *slog.Logger, err error) {
	if n := o.count(); n > 0 {
		log.WarnContext(ctx, "requests were refused, because the service is busy; their clients may repeat them", "requests", n, "error", err)
	}
}

// count counts a request. If a line is due, it returns the requests since the last line.
func (o *overloadLog) count() (n int) {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.unlogged++
	if time.Now().Before(o.nextLine) {
		return 0
	}

	n = o.unlogged
	o.unlogged = 0
	o.nextLine = time.Now().Add(logOverloadEvery)
	return n
}
