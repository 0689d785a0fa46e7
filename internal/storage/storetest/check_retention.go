package storetest

import (
	"fmt"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func retentionChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "the watermark moves at most twice as fast as the clock", run: watermarks[Tx]},
		{name: "Prune deletes applied claims that are older than a published watermark", run: prunes[Tx], single: true},
		{name: "simultaneous calls of Prune delete each claim once", run: prunesRace[Tx]},
	}
}

const hour = time.Hour // the retention in these checks

func (e *env[Tx]) window(retention time.Duration) storage.Window {
	e.Helper()
	s := e.backend
	w := get(e, "Watermark", func() (storage.Window, error) { return s.Watermark(e.ctx, suite, retention) })
	if w.Now.IsZero() {
		e.Error("Watermark returned a Window without Now, want the database's time")
	}
	return w
}

// wantLag checks how far the watermark is behind the database's clock. It may be
// further by as long as the check may take.
func (e *env[Tx]) wantLag(what string, w storage.Window, want time.Duration) {
	e.Helper()
	if lag := w.Now.Sub(w.Watermark); w.Watermark.IsZero() || lag < want-time.Second || lag > want+patience {
		e.Errorf("%s: the watermark %v is %v behind the database's clock, want %v", what, w.Watermark, lag, want)
	}
}

func watermarks[Tx any](e *env[Tx]) {
	for i := range 6 {
		if w := e.window(hour); !w.Watermark.IsZero() {
			e.Errorf("the watermark of a consumer that was first seen %d minutes ago is %v, want none before the retention of an hour has passed", i*10, w.Watermark)
		}
		e.later(10 * time.Minute)
	}
	e.later(10 * time.Minute) // 70 minutes since the consumer was first seen
	e.wantLag("ten minutes past the retention", e.window(hour), hour)
	e.wantLag("at once again", e.window(hour), hour)
	e.later(10 * time.Minute)
	e.wantLag("ten minutes later, with a longer retention", e.window(100*hour), hour+10*time.Minute)
	e.later(10 * time.Minute)
	e.wantLag("ten minutes later, with KeepForever", e.window(yekbar.KeepForever), hour+20*time.Minute)
	e.later(time.Minute)
	e.wantLag("a minute later, with the first retention", e.window(hour), hour+19*time.Minute)
	e.later(30 * 24 * time.Hour)
	down := hour + 19*time.Minute + 30*24*time.Hour
	e.wantLag("after a month without a call, which counts as ten minutes", e.window(hour), down-20*time.Minute)
	e.wantLag("at once again, after that month", e.window(hour), down-20*time.Minute)
	e.later(10 * time.Minute)
	e.wantLag("ten minutes later, after that month", e.window(hour), down-30*time.Minute)
	if got := get(e, "Watermark", func() (storage.Window, error) { return e.backend.Watermark(e.ctx, "other", hour) }); !got.Watermark.IsZero() {
		e.Errorf("the watermark of a consumer that was just seen is %v, want none", got.Watermark)
	}
}

// age moves the clock until the watermark is past all claims. The watermark is
// published just now, so Prune must still wait for a minute.
func (e *env[Tx]) age() {
	e.Helper()
	e.window(hour)
	for range 5 {
		e.later(10 * time.Minute)
		e.window(hour)
	}
	e.later(25 * time.Minute)
	if w := e.window(hour); w.Watermark.IsZero() {
		e.Fatal("the consumer has no watermark 75 minutes after it was first seen, want one: the retention is an hour")
	}
}

// prune calls Prune until nothing is left to delete, and returns how many claims
// it deleted.
func (e *env[Tx]) prune(limit int) (total int) {
	e.Helper()
	s := e.backend
	for range 1000 {
		var more bool
		n := get(e, "Prune", func() (n int, err error) {
			n, more, err = s.Prune(e.ctx, suite, limit)
			return n, err
		})
		if n > limit {
			e.Errorf("Prune with limit %d deleted %d claims", limit, n)
		}
		total += n
		if !more {
			return total
		}
	}
	e.Fatal("after 1,000 calls Prune still says that there is more to delete, want an end after a few claims")
	return total
}

func prunes[Tx any](e *env[Tx]) {
	const old = 7
	if n := e.prune(3); n != 0 {
		e.Errorf("Prune deleted %d claims of an unknown consumer", n)
	}
	e.window(hour)
	for i := range old {
		e.applyWithResult(fmt.Sprintf("m-%d", i), "result")
	}
	e.park("parked", 0)
	e.bury("dead")
	rest := 2
	e.done("Attempt for another consumer", func() error {
		c := claim("m-0")
		c.Consumer = "other"
		_, err := e.Store.Attempt(e.ctx, []yekbar.Claim{c}, e.adds("n"))
		return err
	})
	rest++
	e.age()
	e.apply("young", e.adds("n"))
	rest++
	e.fail("m-0", "late")
	if n := e.prune(3); n != 0 {
		e.Errorf("Prune deleted %d claims by a watermark that was published just now, want 0 for a minute", n)
	}
	e.later(61 * time.Second)
	if n := e.prune(3); n != old {
		e.Errorf("Prune deleted %d claims, want %d", n, old)
	}
	e.wantClaims(rest)
	if n := e.prune(3); n != 0 {
		e.Errorf("the next call of Prune deleted %d claims, want 0", n)
	}
	e.wantState("young", yekbar.StateApplied)
	e.wantState("parked", yekbar.StateParked)
	e.wantState("dead", yekbar.StateDead)
	e.wantHeld(2)
	e.wantAttempts("a failure after Prune", e.fail("m-0", "new"), 1, 0, false, "new")
	e.wantAppliedAgain("m-0")
}

func prunesRace[Tx any](e *env[Tx]) {
	s := e.backend
	const old = 40
	var first sync.WaitGroup
	for range 4 {
		first.Go(func() {
			if _, err := retry(e.ctx, func() (storage.Window, error) { return s.Watermark(e.ctx, suite, hour) }); err != nil {
				e.Errorf("one of four simultaneous calls of Watermark returned error %v, want none", err)
			}
		})
	}
	first.Wait()
	for i := range old {
		e.apply(fmt.Sprintf("m-%02d", i), e.adds("n"))
	}
	e.age()
	e.later(61 * time.Second)
	var (
		mu    sync.Mutex
		total int
		all   sync.WaitGroup
	)
	for range 4 {
		all.Go(func() {
			for range old + 1 {
				var more bool
				n, err := retry(e.ctx, func() (n int, err error) {
					n, more, err = s.Prune(e.ctx, suite, 3)
					return n, err
				})
				if err != nil {
					e.Errorf("one of four simultaneous calls of Prune returned error %v, want none", err)
				}
				mu.Lock()
				total += n
				mu.Unlock()
				if err != nil || !more {
					return
				}
			}
		})
	}
	all.Wait()
	total += e.prune(3)
	if total != old {
		e.Errorf("four workers that called Prune at the same time report %d deleted claims in all, want %d", total, old)
	}
	e.wantClaims(0)
}
