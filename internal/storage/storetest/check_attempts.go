package storetest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func attemptChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "failures are counted until they are cleared", run: failuresCounted[Tx], single: true},
		{name: "the count of failures can be read, which changes nothing", run: failuresRead[Tx], single: true},
		{name: "a start without an end counts as a crash", run: crashesCounted[Tx], single: true},
		{name: "simultaneous failures are all counted, and of simultaneous starts one begins", run: attemptsRace[Tx]},
		{name: "only its owner renews a lease, and with it the start", run: leaseRenewed[Tx], single: true},
		{name: "Hold deletes the message's counted attempts", run: holdClears[Tx]},
		{name: "a session deletes attempts with COMMIT", run: sessionClears[Tx], single: true},
	}
}

func (e *env[Tx]) fail(id, failure string) storage.Attempts {
	e.Helper()
	s := e.backend
	return get(e, "AddFailure", func() (storage.Attempts, error) { return s.AddFailure(e.ctx, suite, id, failure) })
}

func (e *env[Tx]) begin(id string, within time.Duration) storage.Attempts {
	e.Helper()
	s := e.backend
	return get(e, "Start", func() (storage.Attempts, error) { return s.Start(e.ctx, suite, id, within) })
}

func (e *env[Tx]) wantAttempts(what string, got storage.Attempts, failed, crashed int, running bool, errs ...string) {
	e.Helper()
	if got.Failed != failed || got.Crashed != crashed || got.Running != running || !slices.Equal(got.Errors, errs) {
		e.Errorf("%s: the store counts %d failed and %d crashed attempts, running: %v, errors %q; want %d, %d, %v and %q", what, got.Failed, got.Crashed, got.Running, got.Errors, failed, crashed, running, errs)
	}
}

func failuresRead[Tx any](e *env[Tx]) {
	s := e.backend
	wantCount := func(consumer, id string, want int) {
		e.Helper()
		got := get(e, "CountFailures", func() (int, error) { return s.CountFailures(e.ctx, consumer, id) })
		if got != want {
			e.Errorf("CountFailures returned %d for message %q of consumer %q, want %d", got, id, consumer, want)
		}
	}

	wantCount(suite, "m-1", 0)
	e.fail("m-1", "one")
	e.fail("m-1", "two")
	wantCount(suite, "m-1", 2)
	wantCount(suite, "m-2", 0)
	wantCount("other", "m-1", 0)
	e.wantAttempts("a start after CountFailures", e.begin("m-1", time.Hour), 2, 0, false, "one", "two")
}

func failuresCounted[Tx any](e *env[Tx]) {
	s := e.backend
	e.wantAttempts("the first failure", e.fail("m-1", "one"), 1, 0, false, "one")
	e.wantAttempts("the second failure", e.fail("m-1", "two"), 2, 0, false, "one", "two")
	e.wantAttempts("another message", e.fail("m-2", "x"), 1, 0, false, "x")
	e.done("AddFailure for another consumer", func() error {
		got, err := s.AddFailure(e.ctx, "other", "m-1", "y")
		if err == nil {
			e.wantAttempts("another consumer", got, 1, 0, false, "y")
		}
		return err
	})
	var errs []string
	var last storage.Attempts
	for i := range 12 {
		text := fmt.Sprintf("failure %d", i)
		errs = append(errs, text)
		last = e.fail("m-1", text)
	}
	e.wantAttempts("many failures", last, 14, 0, false, errs[2:]...)
	for range 2 {
		e.done("ClearAttempts", func() error { return s.ClearAttempts(e.ctx, suite, "m-1") })
	}
	e.wantAttempts("the first failure after ClearAttempts", e.fail("m-1", "new"), 1, 0, false, "new")
	e.wantAttempts("another message after ClearAttempts", e.fail("m-2", "z"), 2, 0, false, "x", "z")
	if got := e.fail("m-3", "NUL \x00 and bytes \xff\xfe"); got.Failed != 1 || len(got.Errors) != 1 {
		e.Errorf("a failure whose text is not UTF-8 and has a NUL is counted as %d with %d errors, want 1 and 1", got.Failed, len(got.Errors))
	}
	e.wantClaims(0)
}

func crashesCounted[Tx any](e *env[Tx]) {
	s := e.backend
	clearStart := func() { e.done("ClearStart", func() error { return s.ClearStart(e.ctx, suite, "m-1") }) }
	const within = 10 * time.Minute
	clearStart() // without a start
	e.wantAttempts("a start", e.begin("m-1", within), 0, 0, false)
	e.wantAttempts("a second start while the first one runs", e.begin("m-1", within), 0, 0, true)
	e.wantAttempts("another message", e.begin("m-2", within), 0, 0, false)
	e.later(11 * time.Minute)
	e.wantAttempts("a start after one that did not end in time", e.begin("m-1", within), 0, 1, false)
	e.wantAttempts("a second start while that one runs", e.begin("m-1", within), 0, 1, true)
	e.wantAttempts("a failure, which ends the start", e.fail("m-1", "one"), 1, 1, false, "one")
	e.later(11 * time.Minute)
	e.wantAttempts("a start after a failure", e.begin("m-1", within), 1, 1, false, "one")
	clearStart()
	e.wantAttempts("a start after ClearStart", e.begin("m-1", within), 1, 1, false, "one")
	clearStart()
	e.later(11 * time.Minute)
	e.wantAttempts("a start long after ClearStart", e.begin("m-1", within), 1, 1, false, "one")
	e.later(11 * time.Minute)
	e.wantAttempts("a start after the second crash", e.begin("m-1", within), 1, 2, false, "one")
	e.done("ClearAttempts", func() error { return s.ClearAttempts(e.ctx, suite, "m-1") })
	e.wantAttempts("a start after ClearAttempts", e.begin("m-1", within), 0, 0, false)
}

func attemptsRace[Tx any](e *env[Tx]) {
	s := e.backend
	const n = 8
	var mu sync.Mutex
	each := func(fn func() (storage.Attempts, error)) (all []storage.Attempts) {
		var wait sync.WaitGroup
		for range n {
			wait.Go(func() {
				got, err := retry(e.ctx, fn)
				if err != nil {
					e.Errorf("one of %d simultaneous calls returned error %v, want none", n, err)
				}
				mu.Lock()
				defer mu.Unlock()
				all = append(all, got)
			})
		}
		wait.Wait()
		return all
	}
	counts := map[int]bool{}
	for _, a := range each(func() (storage.Attempts, error) { return s.AddFailure(e.ctx, suite, "m-1", "failure") }) {
		counts[a.Failed] = true
	}
	if len(counts) != n || !counts[n] {
		e.Errorf("%d simultaneous calls of AddFailure returned the counts %v, want each number from 1 to %d", n, slices.Sorted(maps.Keys(counts)), n)
	}
	for round := range 2 {
		began := 0
		for _, a := range each(func() (storage.Attempts, error) { return s.Start(e.ctx, suite, "m-2", time.Hour) }) {
			if !a.Running {
				began++
			}
			if a.Crashed != round {
				e.Errorf("one of %d simultaneous calls of Start counts %d crashes, want %d", n, a.Crashed, round)
			}
		}
		if began != 1 {
			e.Errorf("%d of %d simultaneous calls of Start began an attempt (Running is false), want 1", began, n)
		}
		e.later(2 * time.Hour)
	}
}

func holdClears[Tx any](e *env[Tx]) {
	for _, state := range []yekbar.State{yekbar.StateParked, yekbar.StateDead} {
		id := string(state)
		e.fail(id, "one")
		e.begin(id, time.Minute)
		e.wantHold(held(id, state, yekbar.ReasonAttempts))
		e.later(time.Hour)
		e.wantAttempts("a failure after Hold", e.fail(id, "new"), 1, 0, false, "new")
	}
}

func sessionClears[Tx any](e *env[Tx]) {
	for id, result := range map[string]error{"committed": nil, "rolled back": errBusiness} {
		e.begin(id, time.Hour)
		_, err := e.settle([]yekbar.Claim{claim(id)}, func(ctx context.Context, tx Tx, _ []int) error {
			session, err := storage.Bind(e.Store, tx)
			if err != nil {
				return err
			}
			return errors.Join(session.ClearAttempts(ctx, suite, id), result)
		})
		if !errors.Is(err, result) {
			e.Fatalf("%s: the attempt returned error %v, want %v", id, err, result)
		}
		e.wantAttempts("a start after "+id, e.begin(id, time.Hour), 0, 0, err != nil)
	}
}

func leaseRenewed[Tx any](e *env[Tx]) {
	s := e.backend
	renew := func(due time.Time, started, want bool) time.Time {
		e.Helper()
		l := storage.Lease{Consumer: suite, MessageID: "m-1", Due: due, Started: started}
		due = get(e, "RenewLease", func() (time.Time, error) { return s.RenewLease(e.ctx, l, time.Hour) })
		if due.IsZero() == want {
			e.Errorf("RenewLease returned the time %v; want a renewal: %v", due, want)
		}
		return due
	}
	e.park("m-1", time.Minute)
	e.later(2 * time.Minute)
	first := e.takeOne().Due
	due := renew(first, true, true)
	e.wantAttempts("a start after a renewal", e.begin("m-1", 10*time.Minute), 0, 0, false)
	renew(first, true, false)
	renew(due, true, true)
	e.later(30 * time.Minute)
	e.wantDue(1, time.Hour)
	e.wantAttempts("a start while a renewed one runs", e.begin("m-1", 10*time.Minute), 0, 0, true)
	e.later(31 * time.Minute)
	due = renew(e.takeOne().Due, false, true)
	e.wantAttempts("a start after only the lease was renewed", e.begin("m-1", 10*time.Minute), 0, 1, false)
	e.applyParked("m-1", "a")
	renew(due, true, false)
}
