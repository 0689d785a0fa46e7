package prune_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/internal/records/prune"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A table has claims that expire at a steady rate. As in a real store, a transaction turns
// other processes away.
type table struct {
	storage.Backend
	expiring   int           // claims a second
	perClaim   time.Duration // a transaction takes 20 ms, plus this for each claim of its limit
	endless    bool          // a pass never reaches the end of the table
	finishedAt time.Time     // when another process finishes the pass; zero: never

	turn     sync.Mutex
	began    time.Time
	deleted  int
	busy     time.Duration
	last     time.Duration // duration of the last transaction
	advanced time.Time
}

func (s *table) expired() int {
	return int(time.Since(s.began).Seconds()*float64(s.expiring)) - s.deleted
}

func (s *table) Prune(ctx context.Context, _ string, limit int) (deleted int, more bool, err error) {
	if !s.turn.TryLock() {
		return 0, false, nil
	}
	defer s.turn.Unlock()
	s.last = 20*time.Millisecond + time.Duration(limit)*s.perClaim
	wait.For(ctx, s.last)
	deleted = min(limit, s.expired())
	s.deleted += deleted
	s.busy += s.last
	return deleted, deleted == limit || s.endless, nil
}

func (s *table) PruneRests(context.Context, string, time.Duration) (bool, error) {
	return !s.finishedAt.IsZero() && time.Now().After(s.finishedAt), nil
}

// run lets processes prune for a time, and returns how many of them have a problem then.
func (s *table) run(t *testing.T, processes int, d time.Duration) (problems int) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	s.began = time.Now()
	for i := range processes {
		p := &prune.Pruner{Store: s, Advance: func(context.Context) (bool, error) {
			mu.Lock()
			defer mu.Unlock()
			s.advanced = time.Now()
			return true, nil
		}}
		all.Go(func() {
			for pause := time.Duration(i+1) * 7013 * time.Millisecond; wait.For(ctx, pause); pause = prune.Every {
				if err := p.Pass(ctx); err != nil {
					t.Error(err)
				}
			}
			mu.Lock()
			defer mu.Unlock()
			if p.Problem() != nil {
				problems++
			}
		})
	}
	all.Wait()
	return problems
}

// The table deletes about 40,000 claims a second at most.
const perClaim = 20 * time.Microsecond

func TestPruningKeepsUpOrSaysSo(t *testing.T) {
	testrun.Large(t)
	for _, processes := range []int{1, 2, 8} {
		synctest.Test(t, func(t *testing.T) {
			s := &table{expiring: 15_000, perClaim: perClaim}
			if problems := s.run(t, processes, 2*time.Hour); problems > 0 || s.expired() > 15*60*s.expiring {
				t.Errorf("%d processes leave the claims of %d s, and %d have a problem; want at most 900 s, and none", processes, s.expired()/s.expiring, problems)
			}
			s = &table{expiring: 50_000, perClaim: perClaim}
			if s.run(t, processes, 90*time.Minute) == 0 {
				t.Errorf("%d processes leave %d claims, and none has a problem", processes, s.expired())
			}
		})
	}
}

func TestFewExpiredClaimsTakeLittleTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &table{expiring: 200, perClaim: perClaim}
		s.run(t, 1, time.Hour)
		if s.busy > time.Hour/10 || s.last > 25*time.Millisecond {
			t.Errorf("deleting took %v of an hour, and the last transaction %v; want at most a tenth, and 25 ms", s.busy, s.last)
		}
	})
}

func TestALongPassThroughALargeTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &table{expiring: 10, perClaim: time.Millisecond, endless: true}
		if s.run(t, 1, 2*time.Hour) > 0 {
			t.Error("it is a problem, although few claims have expired")
		}
		if age := time.Since(s.advanced); age > 2*prune.Every {
			t.Errorf("the watermark last moved %v ago, want every minute", age)
		}
		if s.last > 1100*time.Millisecond {
			t.Errorf("a transaction on a slow disk takes %v, want about a second", s.last)
		}
	})
}

// With IDs that grow, the claims of a whole rest lie side by side, and all transactions are full.
func TestAPassMayTakeAsLongAsARest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &prune.Pruner{
			Store:     &table{expiring: 10_000, perClaim: 10 * time.Millisecond, began: time.Now(), finishedAt: time.Now().Add(270 * time.Minute)},
			Retention: 30 * 150 * time.Minute,
			Advance:   func(context.Context) (bool, error) { return true, nil },
		}
		go func() { _ = p.Pass(t.Context()) }() // the table has no errors

		for hour, want := range []bool{false, false, true, true, false} {
			<-time.After(time.Hour)
			if err := p.Problem(); (err != nil) != want {
				t.Errorf("after %d hours the problem is %v; want one: %t", hour+1, err, want)
			}
		}
		if behind := p.Behind(); behind != 0 {
			t.Errorf("during the rest, deleting is %v behind", behind)
		}
	})
}
