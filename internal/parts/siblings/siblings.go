// Package siblings tells a worker which consumers run beside it. None of them can be its own
// former name.
//
// A service knows all its parts. Their names travel in the context of Run, because a worker's
// exported API has no place for them. Without a service, a worker's siblings are the other workers
// of its process.
package siblings

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

type key struct{}

// With returns a context for the parts of a service with these names.
func With(ctx context.Context, names []string) context.Context {
	return context.WithValue(ctx, key{}, names)
}

// running counts the workers of this process by their consumer's name.
var running = struct {
	sync.Mutex
	workers map[string]int
}{workers: map[string]int{}}

// Join notes that a worker runs in this process, until leave is called.
func Join(name string) (leave func()) {
	count(name, 1)
	return func() { count(name, -1) }
}

// count changes the number of a consumer's workers, and returns the new number.
func count(name string, change int) int {
	running.Lock()
	defer running.Unlock()

	running.workers[name] += change
	workers := running.workers[name]
	if workers == 0 {
		delete(running.workers, name)
	}
	return workers
}

const (
	// startsWithin is how much later than another worker of its process a worker may be started.
	startsWithin = 5 * time.Second
	lookEvery    = 100 * time.Millisecond
)

// Has reports whether a consumer is a sibling of the worker that runs with ctx. Without a service,
// it waits some seconds for that consumer's worker to start.
func Has(ctx context.Context, name string) bool {
	if names, inService := ctx.Value(key{}).([]string); inService {
		return slices.Contains(names, name)
	}

	for began := time.Now(); count(name, 0) == 0; {
		if time.Since(began) >= startsWithin || !wait.For(ctx, lookEvery) {
			return false
		}
	}
	return true
}
