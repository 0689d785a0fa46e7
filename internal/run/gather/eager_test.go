package gather

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyCallersBesideAnotherOneWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var eager Eager[int, int]
		var requests atomic.Int64
		double := OnceEach(func(_ context.Context, n int) (int, error) {
			requests.Add(1)
			<-time.After(time.Second)
			return 2 * n, nil
		})
		ask := func(n int) {
			if got, err := eager.Ask(t.Context(), n, double); got != 2*n || err != nil {
				t.Errorf("question %d got %d and %v, want %d", n, got, err, 2*n)
			}
		}

		began := time.Now()
		ask(1)
		if took := time.Since(began); took != time.Second {
			t.Errorf("a caller alone took %v, want the second of its request", took)
		}

		requests.Store(0)
		var callers sync.WaitGroup
		for i := range 10 {
			callers.Go(func() { ask(i % 2) })
		}
		callers.Wait()
		if n := requests.Load(); n != 3 {
			t.Errorf("%d requests, want one for the first caller, and one for each different question", n)
		}
	})
}
