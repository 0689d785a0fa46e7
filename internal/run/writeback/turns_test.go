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
		ofProcess := make([]turns, processes)
		for i := range processes * handlers {
			own := &ofProcess[i%processes]
			choice := rand.New(rand.NewPCG(3, uint64(i)))
			all.Go(func() {
				for range each {
					row := choice.IntN(rows)
					for own.take(t.Context(), false); !try(row); own.take(t.Context(), false) {
						own.lose(t.Context(), transaction)
					}
					own.win(transaction)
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
		limit := turns{room: commitsPerConflict}
		limit.take(t.Context(), false)

		began := time.Now()
		for range 100 {
			limit.take(t.Context(), false)
			limit.end()
		}
		if waited := time.Since(began); waited != minStall {
			t.Errorf("100 transactions have waited for %v, want %v", waited, minStall)
		}
	})
}

func TestAWaitForATurnEndsWithItsContext(t *testing.T) {
	limit := turns{room: commitsPerConflict, usual: time.Hour}
	limit.take(t.Context(), false)

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	limit.take(ended, false)
	limit.end()
	limit.end()
	if limit.running != 0 || len(limit.waiting) != 0 {
		t.Errorf("%d turns run, and %d wait", limit.running, len(limit.waiting))
	}
}

func TestADeadlockHalvesTheLimitForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var limit turns
		for range 16 {
			limit.take(t.Context(), false)
		}
		limit.deadlock(t.Context(), time.Second)

		gaveWay := 0
		for ; limit.mustGiveWay(); gaveWay++ {
			limit.end()
		}
		if gaveWay != 7 || limit.limit() != 8 {
			t.Errorf("%d transactions have given way, and the limit is %d; want 7 and 8", gaveWay, limit.limit())
		}

		commit := func() {
			for range commitsPerConflict {
				limit.win(time.Millisecond)
				limit.take(t.Context(), false)
			}
		}
		commit()
		held := limit.limit()
		<-time.After(holdFactor * time.Second)
		commit()
		if held != 8 || limit.limit() != 9 {
			t.Errorf("commits have made the limit %d, and later %d; want 8 and 9", held, limit.limit())
		}
	})
}

func TestASoloTurnHasNoNeighbours(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var limit turns
		limit.take(t.Context(), false)

		begun := make(chan bool, 2)
		for _, solo := range []bool{true, false} {
			go func() {
				limit.take(t.Context(), solo)
				begun <- solo
			}()
			synctest.Wait()
		}

		for _, wantSolo := range []bool{true, false} {
			limit.end()
			synctest.Wait()
			if len(begun) != 1 || <-begun != wantSolo {
				t.Fatalf("the next turn is not the only one, or has not solo = %v", wantSolo)
			}
		}
	})
}
