package storetest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
)

func raceChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "if a copy in flight commits, a waiting copy is a duplicate", run: func(e *env[Tx]) { copiesWait(e, 1, true) }, single: true},
		{name: "if a copy in flight rolls back, a waiting copy is applied", run: func(e *env[Tx]) { copiesWait(e, 1, false) }, single: true},
		{name: "if a copy in flight commits, five waiting copies are duplicates", run: func(e *env[Tx]) { copiesWait(e, 5, true) }},
		{name: "if a copy in flight rolls back, one of five waiting copies is applied", run: func(e *env[Tx]) { copiesWait(e, 5, false) }, single: true},
		{name: "Claim.Wait limits the wait for a copy in flight", run: limitedWait[Tx]},
		{name: "Claim.Wait does not limit the handler's statements", run: waitEndsAtClaim[Tx]},
		{name: "a deadlock in the handler is transient, even if the handler hides it", run: deadlock[Tx]},
		{name: "of many copies at the same time, one takes effect", run: manyCopies[Tx], single: true},
	}
}

// copiesWait delivers copies of a message while its first delivery is in flight.
func copiesWait[Tx any](e *env[Tx], waiters int, commits bool) {
	first := e.startInFlight("m-1", "n")
	var others []*running
	for range waiters {
		others = append(others, e.start(func() ([]yekbar.Claimed, error) { return e.settle(claimsOf("m-1"), e.adds("n")) }))
	}
	e.blocked(others...)
	if !commits {
		first.release <- errBusiness
	} else {
		first.release <- nil
	}
	e.await(first.running, "the first delivery")
	if commits && (first.err != nil || !first.fresh()) {
		e.Errorf("the first delivery returned %s, want a fresh claim", first.answer())
	}
	if !commits && !errors.Is(first.err, errBusiness) {
		e.Errorf("the first delivery, whose handler failed, returned %s; want the handler's error", first.answer())
	}
	fresh := 0
	for _, r := range others {
		e.await(r, "a waiting copy")
		switch {
		case r.err != nil:
			e.Errorf("a waiting copy returned error %v, want none", r.err)
		case r.fresh():
			fresh++
		case r.claimed[0].State != yekbar.StateApplied:
			e.Errorf("a waiting copy is a duplicate in state %q, want %q", r.claimed[0].State, yekbar.StateApplied)
		}
	}
	if commits && fresh != 0 {
		e.Errorf("%d waiting copies were applied after the first delivery had committed, want 0", fresh)
	}
	if !commits && fresh != 1 {
		e.Errorf("%d waiting copies were applied after the first delivery had rolled back, want 1", fresh)
	}
	e.wantClaims(1)
	e.wantCounter("n", 1)
}

func limitedWait[Tx any](e *env[Tx]) {
	e.needLockWait()
	first := e.startInFlight("m-1", "n")
	for _, wait := range []time.Duration{0, time.Millisecond, 100 * time.Millisecond} {
		c := claim("m-1")
		c.Wait = wait
		began := time.Now()
		_, err := e.Store.Attempt(e.ctx, []yekbar.Claim{c}, e.adds("n"))
		took := time.Since(began)
		e.wantError(err, yekbar.ErrInFlight)
		if yekbar.CountsAsAttempt(err) {
			e.Errorf("error %q of a copy in flight counts as a failed attempt, want one that does not", err)
		}
		if took < wait || took > wait+10*time.Second { // the machine may be busy
			e.Errorf("Attempt with Claim.Wait %v returned after %v, want at least Wait and at most 10 s more", wait, took)
		}
	}
	c := claim("m-2")
	c.Wait = 0
	if got, err := e.Store.Attempt(e.ctx, []yekbar.Claim{c}, e.adds("other")); err != nil || !got[0].Fresh {
		e.Errorf("another message, while the first one is in flight, returned %s; want a fresh claim", answer(got, err))
	}
	first.release <- nil
	e.await(first.running, "the first delivery")
	if first.err != nil {
		e.Errorf("the first delivery returned error %v, want none", first.err)
	}
	e.wantClaims(2)
	e.wantCounter("n", 1)
	e.wantCounter("other", 1)
}

func waitEndsAtClaim[Tx any](e *env[Tx]) {
	e.needLockWait()
	e.apply("m-0", e.adds("n")) // the row must exist to be locked
	tx, end, err := e.Begin(e.ctx)
	if err != nil {
		e.Fatalf("Instance.Begin returned error %v", err)
	}
	e.Cleanup(func() { _ = end(context.WithoutCancel(e.ctx), false) }) // fails if the check has ended it
	if err := e.Add(e.ctx, tx, "n", 1); err != nil {
		e.Fatalf("Instance.Add in a caller's own transaction returned error %v", err)
	}
	c := claim("m-1")
	c.Wait = 50 * time.Millisecond
	waited := make(chan struct{})
	attempt := e.start(func() ([]yekbar.Claimed, error) {
		return e.Store.Attempt(e.ctx, []yekbar.Claim{c}, func(ctx context.Context, tx Tx, _ []int) error {
			if err := e.Add(ctx, tx, "n", 1); err != nil { // waits for the lock, if Add takes one
				return err
			}
			<-waited
			return ctx.Err()
		})
	})
	select {
	case <-attempt.ended:
		close(waited)
		e.Fatalf("a handler's statement that waited for a lock failed within %v: %v; want it to wait longer than Claim.Wait (%v)", 6*c.Wait, attempt.err, c.Wait)
	case <-time.After(6 * c.Wait):
	}
	close(waited)
	if err := end(e.ctx, false); err != nil {
		e.Fatalf("the rollback of a caller's own transaction returned error %v", err)
	}
	e.await(attempt, "the attempt")
	if attempt.err != nil || !attempt.fresh() {
		e.Errorf("the attempt returned %s, want a fresh claim", attempt.answer())
	}
	e.wantCounter("n", 2)
}

func deadlock[Tx any](e *env[Tx]) {
	e.needLockWait()
	e.apply("m-0", e.adds("a", "b"))
	var met sync.WaitGroup // done when both handlers have locked their first row
	met.Add(2)
	cross := func(id, one, two string) *running {
		arrive := sync.OnceFunc(func() { met.Done(); met.Wait() })
		return e.start(func() ([]yekbar.Claimed, error) {
			defer arrive()
			return retry(e.ctx, func() ([]yekbar.Claimed, error) {
				return e.Store.Attempt(e.ctx, claimsOf(id), func(ctx context.Context, tx Tx, _ []int) error {
					err := e.Add(ctx, tx, one, 1)
					arrive()
					if err == nil {
						err = e.Add(ctx, tx, two, 1)
					}
					if err != nil && !e.fixture.Unguarded {
						return errBusiness // hides the database's error
					}
					return err
				})
			})
		})
	}
	for _, r := range []*running{cross("m-1", "a", "b"), cross("m-2", "b", "a")} {
		e.await(r, "one of two attempts that deadlock")
		if r.err != nil {
			e.Errorf("an attempt that met a deadlock returned error %q, want one that wraps ErrTransient, so that it is repeated", r.err)
		}
	}
	e.wantClaims(3)
	e.wantCounter("a", 3)
	e.wantCounter("b", 3)
}

func manyCopies[Tx any](e *env[Tx]) {
	const workers, messages, copies = 8, 200, 3
	deliveries := make(chan int)
	var working sync.WaitGroup
	for range workers {
		working.Go(func() {
			for i := range deliveries {
				id := fmt.Sprintf("m-%d", i)
				_, err := e.settle(claimsOf(id), func(ctx context.Context, tx Tx, _ []int) error {
					if err := e.Insert(ctx, tx, id); err != nil { // fails if the message took effect before
						return err
					}
					return e.Add(ctx, tx, fmt.Sprintf("hot-%d", i%5), 1)
				})
				if err != nil {
					e.Errorf("a delivery of message %q, of which %d copies run at the same time, returned error %v; want none", id, copies, err)
				}
			}
		})
	}
	for i := range messages {
		for range copies {
			deliveries <- i
		}
	}
	close(deliveries)
	working.Wait()
	e.wantClaims(messages)
	for k := range 5 {
		e.wantCounter(fmt.Sprintf("hot-%d", k), messages/5)
	}
}
