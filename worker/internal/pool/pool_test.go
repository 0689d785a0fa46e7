package pool

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage"
)

type store struct {
	storage.Backend
	connections int
}

func (s *store) Pool() (any, int) { return s, s.connections }

// Any handler may hang from now on, so this must hold after every sequence of turns.
func TestTwoWorkersWithWorkNeverHoldTheWholePool(t *testing.T) {
	over := make(chan struct{})
	close(over)

	for size := 4; size <= 40; size++ {
		synctest.Test(t, func(t *testing.T) {
			random, s := rand.New(rand.NewPCG(uint64(size), 0)), &store{connections: size}
			shares := []Share{Join(s, 64, false), Join(s, 64, false)}
			defer shares[0].Leave()
			defer shares[1].Leave()

			for _, share := range shares {
				call := share.Usual.BeginCall()
				defer call.End()
			}

			var turns []Turn
			for range 500 {
				if turn, ok := shares[random.IntN(2)].Usual.Take(over, nil); ok {
					turns = append(turns, turn)
				}
				if len(turns) == 0 || len(turns) >= size {
					t.Fatalf("two workers hold %d of %d connections", len(turns), size)
				}

				if i := random.IntN(3 * len(turns)); i < len(turns) {
					<-time.After(time.Duration(random.IntN(100)) * time.Millisecond)
					turns[i].Learn(random.IntN(4) == 0)
					turns[i].End()
					turns = slices.Delete(turns, i, i+1)
				}
			}
		})
	}
	if len(pools.byDriver) > 0 {
		t.Errorf("%d pools outlive their workers", len(pools.byDriver))
	}
}

func TestOtherTenantsGetATurnBesideASlowOne(t *testing.T) {
	over := make(chan struct{})
	close(over)

	for _, otherWorkers := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			s := &store{connections: 2}
			share := Join(s, 4, true)
			defer share.Leave()
			for range otherWorkers {
				t.Cleanup(Join(s, 4, false).Leave)
			}

			// The tenant's first message times out, before anybody knows that it is slow.
			turn, _ := share.Usual.Take(nil, nil)
			<-time.After(10 * time.Second)
			turn.Learn(true)
			turn.End()

			// Its second message moves to the line of slow tenants, and hangs there.
			turn, _ = share.Usual.Take(nil, nil)
			turn.EndForSlowTenant()
			hanging, _ := share.SlowTenants.Take(nil, nil)
			defer hanging.End()

			turn, ok := share.Usual.Take(over, nil)
			defer turn.End()
			if !ok {
				t.Errorf("beside %d other workers, the next message gets no turn", otherWorkers)
			}
		})
	}
}
