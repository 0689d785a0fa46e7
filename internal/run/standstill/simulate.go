package standstill

import (
	"context"
	"time"
)

type simulatedKey struct{}

// Simulate is for tests in virtual time, where no timer is ever late. The parts that run with the
// returned context are one process. After freeze, they believe that it stands still for d. The
// test must hold up their calls itself.
func Simulate(ctx context.Context) (_ context.Context, freeze func(d time.Duration)) {
	w := new(Watch)
	return context.WithValue(ctx, simulatedKey{}, w), func(d time.Duration) {
		w.mu.Lock()
		defer w.mu.Unlock()

		if now := time.Now(); d >= shortest && now.Add(d).After(w.ended) {
			w.note(now, now.Add(d), d)
		}
	}
}
