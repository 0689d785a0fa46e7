package writeback

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// contend lets each process apply 1,600 messages with 16 handlers. Each message writes one of the
// rows back, which takes 10 ms. It returns the calls for each message, and the time.
func contend(t *testing.T, processes, rows int) (calls float64, took time.Duration) {
	const handlers, each, transaction = 16, 100, 10 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		var (
			mu       sync.Mutex
			versions = make([]int, rows)
			random   = rand.New(rand.NewPCG(1, 2))
		)
		try := func(row int) (won bool) {
			mu.Lock()
			calls++
			read := versions[row]
			pause := transaction + time.Duration(random.IntN(1000))*time.Microsecond
			mu.Unlock()
			time.Sleep(pause) //nolint:forbidigo // virtual time

			mu.Lock()
			defer mu.Unlock()
			if won = versions[row] == read; won {
				versions[row]++
			}
			return won
		}

		began := time.Now()
		var all sync.WaitGroup
		turns := make([]Turns, processes)
		for i := range processes * handlers {
			own := &turns[i%processes]
			choice := rand.New(rand.NewPCG(3, uint64(i)))
			all.Go(func() {
				for range each {
					row := choice.IntN(rows)
					for own.Take(t.Context()); !try(row); own.Take(t.Context()) {
						own.Lose(t.Context(), transaction)
					}
					own.Win(transaction)
				}
			})
		}
		all.Wait()
		took = time.Since(began)
	})
	return calls / float64(processes*handlers*each), took
}

func TestTurnsKeepConflictsRare(t *testing.T) {
	for _, c := range []struct {
		processes, rows int
		calls           float64
		took            time.Duration // one at a time, each process would need 17 s
	}{
		{1, 1, 1.2, 19 * time.Second},
		{2, 1, 1.5, 40 * time.Second},
		{1, 50, 1.2, 4 * time.Second},
		{1, 10_000, 1.01, 1200 * time.Millisecond},
	} {
		calls, took := contend(t, c.processes, c.rows)
		t.Logf("%d processes on %d rows: %.2f calls for each message, in %v", c.processes, c.rows, calls, took)
		if calls > c.calls || took > c.took {
			t.Errorf("want at most %.2f calls, and %v of virtual time", c.calls, c.took)
		}
	}
}

func TestAHangingHandlerHoldsUpNobodyForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := Turns{room: commitsPerConflict}
		turns.Take(t.Context())

		began := time.Now()
		for range 100 {
			turns.Take(t.Context())
			turns.End()
		}
		if waited := time.Since(began); waited != minStall {
			t.Errorf("100 transactions have waited for %v, want %v", waited, minStall)
		}
	})
}

func TestAWaitForATurnEndsWithItsContext(t *testing.T) {
	turns := Turns{room: commitsPerConflict, usual: time.Hour}
	turns.Take(t.Context())

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	turns.Take(ended)
	turns.End()
	turns.End()
	if turns.running != 0 || len(turns.waiting) != 0 {
		t.Errorf("%d turns run, and %d wait", turns.running, len(turns.waiting))
	}
}
