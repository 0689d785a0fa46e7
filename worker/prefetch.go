package worker

import (
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// The default prefetch grows while handlers are fast, because a few large requests cost the
// broker and the worker less than many small ones. It grows to the messages that the worker
// handles in prefetchTime, and to prefetchLargest at most. So slow handlers keep no more
// messages from other processes than they need.
const (
	prefetchTime    = 200 * time.Millisecond
	prefetchLargest = 256
)

// A prefetchGrowth finds that number.
type prefetchGrowth struct {
	handlers int // 0: the prefetch doesn't grow

	mu      sync.Mutex
	message average // how long a handler needs for a message, with its transaction
	size    int
}

// newPrefetchGrowth lets no prefetch grow that the user has set. Nor does it grow if holding
// a message has a price: a crash uses up one of its deliveries, or its lease runs out.
func newPrefetchGrowth(asGiven, c Config, caps broker.Capabilities) *prefetchGrowth {
	if asGiven.Prefetch > 0 || caps.MaxAttempts > 0 || caps.Lease > 0 && !caps.Extendable {
		return &prefetchGrowth{}
	}
	return &prefetchGrowth{handlers: c.Concurrency}
}

// learn notes how long a message took. The size grows by one for each, so a few fast
// messages after many slow ones change little.
func (g *prefetchGrowth) learn(took time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.message.add(max(took, time.Microsecond))
	g.size = min(g.size+1, prefetchLargest, int(prefetchTime*time.Duration(g.handlers)/g.message.value()))
}

func (g *prefetchGrowth) now() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.size
}

// prefetch returns how many deliveries the worker may hold, and how many are
// enough to keep all handlers busy. An adaptive worker holds as many as it needs
// for the current batch size, so that slow handlers don't keep messages from
// other processes. Messages that wait for their next attempt come on top.
func (w *Worker) prefetch() (most, enough int) {
	most, enough = w.config.Prefetch, w.config.Concurrency*w.config.Batch
	if w.batchSize.adaptive {
		enough = w.config.Concurrency * w.batchSize.now()
		most = min(most, 2*enough+int(w.retrying.Load()))
	}
	return max(most, w.growth.now()), enough
}
