package coretest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// add is a handler whose effect has the message's ID and type as its name.
func add(_ context.Context, tx *fakeTx, m *yekbar.Message) error {
	tx.Add(m.ID + m.Type)
	return nil
}

func consumer(t *testing.T, f *fakeStore, h yekbar.Handler[*fakeTx], c yekbar.Config) *yekbar.Consumer[*fakeTx] {
	t.Helper()
	got, err := yekbar.NewConsumer("inventory", f, h, c)
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func message(id string) *yekbar.Message { return &yekbar.Message{ID: id, Payload: []byte("p")} }

func TestProcess(t *testing.T) {
	f := newFakeStore()
	c := consumer(t, f, add, yekbar.Config{})
	for i, want := range []yekbar.Outcome{yekbar.Applied, yekbar.Duplicate, yekbar.Duplicate} {
		r, err := c.Process(t.Context(), message("1"))
		if err != nil || r.Outcome != want || r.State != yekbar.StateApplied || !r.AppliedAt.Equal(time.Unix(1, 0)) {
			t.Errorf("delivery %d: %+v, %v; want %v", i, r, err, want)
		}
	}
	if f.effects["1"] != 1 {
		t.Errorf("the message took effect %d times", f.effects["1"])
	}
	if f.checks != 1 {
		t.Errorf("the store was checked %d times", f.checks)
	}
}

func TestTheSameIDWithAnotherPayloadIsAConflict(t *testing.T) {
	f := newFakeStore()
	c := consumer(t, f, add, yekbar.Config{})
	if _, err := c.Process(t.Context(), message("1")); err != nil {
		t.Fatal(err)
	}
	other := &yekbar.Message{ID: "1", Payload: []byte("secret other")}
	_, err := c.Process(t.Context(), other)
	conflict := (*yekbar.ConflictError)(nil)
	if !errors.As(err, &conflict) || conflict.MessageID != "1" || conflict.Consumer != "inventory" || !yekbar.IsPermanent(err) || !yekbar.CountsAsAttempt(err) {
		t.Errorf("got %v", err)
	}
	if strings.Contains(err.Error(), "secret") {
		t.Errorf("the payload is in the error: %v", err)
	}
	for name, cfg := range map[string]yekbar.Config{
		"TreatAsDuplicate":     {OnConflict: yekbar.TreatAsDuplicate},
		"NoFingerprint":        {Fingerprint: yekbar.NoFingerprint},
		"fingerprint, new tag": {Fingerprint: func(*yekbar.Message) []byte { return []byte("\x80sixteen bytes ..") }},
	} {
		r, err := consumer(t, f, add, cfg).Process(t.Context(), other)
		if err != nil || r.Outcome != yekbar.Duplicate {
			t.Errorf("%s: %+v, %v; want a duplicate", name, r, err)
		}
	}
	if f.effects["1"] != 1 {
		t.Errorf("the message took effect %d times", f.effects["1"])
	}
}

func TestProcessTriesAgain(t *testing.T) {
	for name, test := range map[string]struct {
		atClaim  error
		atCommit error
		commits  bool
		outcome  yekbar.Outcome
	}{
		"deadlock at the claim":                      {atClaim: yekbar.ErrTransient, outcome: yekbar.Applied},
		"serialization failure at COMMIT":            {atCommit: yekbar.ErrTransient, outcome: yekbar.Applied},
		"lost connection":                            {atClaim: yekbar.ErrUnavailable, outcome: yekbar.Applied},
		"COMMIT's answer lost, it was done":          {atCommit: yekbar.ErrCommitUnknown, commits: true, outcome: yekbar.Duplicate},
		"COMMIT's answer lost, it had never arrived": {atCommit: yekbar.ErrCommitUnknown, outcome: yekbar.Applied},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeStore()
				f.atClaim = func(call int, _ []yekbar.Claim) error {
					if call < 2 {
						return test.atClaim
					}
					return nil
				}
				f.atCommit = func(call int, _ []yekbar.Claim) (error, bool) {
					if call < 2 && test.atCommit != nil {
						return test.atCommit, test.commits
					}
					return nil, true
				}
				r, err := consumer(t, f, add, yekbar.Config{}).Process(t.Context(), message("1"))
				if err != nil || r.Outcome != test.outcome || f.effects["1"] != 1 {
					t.Errorf("%+v, %v, %d effects", r, err, f.effects["1"])
				}
			})
		})
	}
}

func TestProcessGivesUp(t *testing.T) {
	for name, test := range map[string]struct {
		errs    []error // of the attempts' COMMITs, the last for all further ones
		calls   int
		is      error
		counts  bool
		unknown bool
	}{
		"deadlocks":           {errs: []error{yekbar.ErrTransient}, calls: 5, is: yekbar.ErrTransient, counts: true},
		"outage":              {errs: []error{yekbar.ErrUnavailable}, calls: 5, is: yekbar.ErrUnavailable},
		"unknown COMMITs":     {errs: []error{yekbar.ErrCommitUnknown}, calls: 5, is: yekbar.ErrCommitUnknown, unknown: true},
		"wrong environment":   {errs: []error{yekbar.ErrEnvironment}, calls: 1, is: yekbar.ErrEnvironment},
		"in flight":           {errs: []error{yekbar.ErrInFlight}, calls: 1, is: yekbar.ErrInFlight},
		"rolled back":         {errs: []error{yekbar.ErrRolledBack}, calls: 1, is: yekbar.ErrRolledBack, counts: true},
		"boundary, refused":   {errs: []error{&yekbar.BoundaryError{What: "COMMIT"}}, calls: 1, is: yekbar.ErrBoundary, counts: true},
		"known after unknown": {errs: []error{yekbar.ErrCommitUnknown, yekbar.ErrRolledBack}, calls: 2, is: yekbar.ErrRolledBack, counts: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeStore()
				f.atCommit = func(call int, _ []yekbar.Claim) (error, bool) {
					return fmt.Errorf("%w: native", test.errs[min(call, len(test.errs)-1)]), false
				}
				_, err := consumer(t, f, add, yekbar.Config{}).Process(t.Context(), message("1"))
				if !errors.Is(err, test.is) || len(f.calls) != test.calls || yekbar.CountsAsAttempt(err) != test.counts ||
					errors.Is(err, yekbar.ErrCommitUnknown) != test.unknown || yekbar.IsPermanent(err) {
					t.Errorf("%d calls, %v", len(f.calls), err)
				}
				if !strings.Contains(err.Error(), `"inventory"`) || !strings.Contains(err.Error(), `"1"`) {
					t.Errorf("the error does not say whose: %v", err)
				}
			})
		})
	}
}

// The first attempt's COMMIT was not answered, and the second attempt did not
// reach the database. So it is still unknown whether the message was applied.
func TestAnUnknownCommitStaysUnknownThroughAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		f.atClaim = func(call int, _ []yekbar.Claim) error {
			if call > 0 {
				return yekbar.ErrUnavailable
			}
			return nil
		}
		f.atCommit = func(int, []yekbar.Claim) (error, bool) { return yekbar.ErrCommitUnknown, true }
		_, err := consumer(t, f, add, yekbar.Config{}).Process(t.Context(), message("1"))
		if !errors.Is(err, yekbar.ErrCommitUnknown) || !errors.Is(err, yekbar.ErrUnavailable) {
			t.Errorf("got %v", err)
		}
	})
}

func TestHandlersThatFail(t *testing.T) {
	mine := errors.New("out of stock")
	for name, test := range map[string]struct {
		h         yekbar.Handler[*fakeTx]
		is        error
		permanent bool
		panics    bool
	}{
		"error":     {h: func(context.Context, *fakeTx, *yekbar.Message) error { return mine }, is: mine},
		"permanent": {h: func(context.Context, *fakeTx, *yekbar.Message) error { return yekbar.Permanent(mine) }, is: mine, permanent: true},
		"permanent about an outage": {h: func(context.Context, *fakeTx, *yekbar.Message) error {
			return yekbar.Permanent(fmt.Errorf("%w: %w", mine, yekbar.ErrEnvironment))
		}, is: mine},
		"panic":            {h: func(context.Context, *fakeTx, *yekbar.Message) error { panic("oh") }, panics: true},
		"panic with error": {h: func(context.Context, *fakeTx, *yekbar.Message) error { panic(mine) }, is: mine, panics: true},
		"panic(nil)":       {h: func(context.Context, *fakeTx, *yekbar.Message) error { panic(nil) }, panics: true},
		"nil map": {h: func(context.Context, *fakeTx, *yekbar.Message) error {
			var m map[string]int
			m["a"] = 1 //nolint:staticcheck // the panic is the test
			return nil
		}, panics: true},
		"Goexit": {h: func(context.Context, *fakeTx, *yekbar.Message) error { runtime.Goexit(); return nil }, panics: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeStore()
			c := consumer(t, f, func(ctx context.Context, tx *fakeTx, m *yekbar.Message) error {
				tx.Add(m.ID)
				return test.h(ctx, tx, m)
			}, yekbar.Config{})
			_, err := c.Process(t.Context(), message("1"))
			p := (*yekbar.PanicError)(nil)
			if err == nil || test.is != nil && !errors.Is(err, test.is) || yekbar.IsPermanent(err) != test.permanent || errors.As(err, &p) != test.panics {
				t.Errorf("got %v", err)
			}
			if p != nil && !strings.Contains(string(p.Stack), "process_test.go") {
				t.Errorf("the stack does not show the handler:\n%s", p.Stack)
			}
			if len(f.effects) != 0 || len(f.rows) != 0 || len(f.calls) != 1 {
				t.Errorf("effects %v, claims %v, %d attempts", f.effects, f.rows, len(f.calls))
			}
		})
	}
}

func TestTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		obeys := func(ctx context.Context, _ *fakeTx, _ *yekbar.Message) error {
			<-ctx.Done()
			// drivers return such an error if the context ended and closed the
			// connection
			return fmt.Errorf("%w: closed: %w", yekbar.ErrUnavailable, ctx.Err())
		}
		ignores := func(ctx context.Context, tx *fakeTx, m *yekbar.Message) error {
			time.Sleep(2 * time.Second) //nolint:forbidigo // time is fake in a synctest bubble
			tx.Add(m.ID)
			return nil
		}
		for name, h := range map[string]yekbar.Handler[*fakeTx]{"obeys": obeys, "ignores": ignores} {
			f := newFakeStore()
			_, err := consumer(t, f, h, yekbar.Config{Timeout: time.Second}).Process(t.Context(), message("1"))
			if !errors.Is(err, yekbar.ErrTimeout) || !yekbar.CountsAsAttempt(err) || len(f.effects) != 0 || len(f.calls) != 1 {
				t.Errorf("%s: %v, effects %v, %d calls", name, err, f.effects, len(f.calls))
			}
		}
	})
}

func TestTimeoutBeforeTheHandlerIsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		s := slowClaim{f}
		c, err := yekbar.NewConsumer("inventory", s, add, yekbar.Config{Timeout: time.Second, Retry: yekbar.Backoff{Tries: 1}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Process(t.Context(), message("1")); !errors.Is(err, yekbar.ErrUnavailable) || yekbar.CountsAsAttempt(err) {
			t.Errorf("got %v", err)
		}
	})
}

type slowClaim struct{ *fakeStore }

func (s slowClaim) Attempt(ctx context.Context, _ []yekbar.Claim, _ func(context.Context, *fakeTx, []int) error) ([]yekbar.Claimed, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestTheCallersCancellationCostsNoAttempt(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	f := newFakeStore()
	c := consumer(t, f, func(ctx context.Context, _ *fakeTx, _ *yekbar.Message) error {
		cancel(errors.New("shutting down"))
		<-ctx.Done()
		return yekbar.Permanent(ctx.Err())
	}, yekbar.Config{})
	_, err := c.Process(ctx, message("1"))
	if yekbar.CountsAsAttempt(err) || yekbar.IsPermanent(err) || !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "shutting down") {
		t.Errorf("got %v", err)
	}
	// If the handler cancels a context that it made itself, the attempt counts.
	c = consumer(t, newFakeStore(), func(ctx context.Context, _ *fakeTx, _ *yekbar.Message) error {
		ctx, cancel := context.WithCancel(ctx)
		cancel()
		return ctx.Err()
	}, yekbar.Config{})
	if _, err := c.Process(t.Context(), message("1")); !yekbar.CountsAsAttempt(err) {
		t.Errorf("got %v", err)
	}
}

func TestASecondCopyWaitsInMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		inside, release := make(chan struct{}), make(chan struct{})
		c := consumer(t, f, func(ctx context.Context, tx *fakeTx, m *yekbar.Message) error {
			if m.ID == "1" {
				close(inside)
				<-release
			}
			tx.Add(m.ID)
			return nil
		}, yekbar.Config{})
		var all sync.WaitGroup
		outcomes := make(chan yekbar.Outcome, 6)
		process := func() {
			r, err := c.Process(t.Context(), message("1"))
			if err != nil {
				t.Error(err)
			}
			outcomes <- r.Outcome
		}
		all.Go(process)
		<-inside
		for range 5 {
			all.Go(process)
		}
		synctest.Wait()
		if len(f.calls) != 1 {
			t.Errorf("%d copies went to the database while the first was in flight", len(f.calls))
		}
		if r, err := c.Process(t.Context(), message("2")); err != nil || r.Outcome != yekbar.Applied {
			t.Errorf("another message waited: %v, %v", r, err)
		}
		close(release)
		all.Wait()
		close(outcomes)
		if got := slices.Sorted(func(yield func(yekbar.Outcome) bool) {
			for o := range outcomes {
				if !yield(o) {
					return
				}
			}
		}); got[0] != yekbar.Applied || got[1] != yekbar.Duplicate || f.effects["1"] != 1 {
			t.Errorf("outcomes %v, %d effects", got, f.effects["1"])
		}
	})
}

func TestWaitingForACopyIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inside, release := make(chan struct{}), make(chan struct{})
		c := consumer(t, newFakeStore(), func(context.Context, *fakeTx, *yekbar.Message) error {
			close(inside)
			<-release
			return nil
		}, yekbar.Config{ClaimWait: 3 * time.Second})
		var all sync.WaitGroup
		all.Go(func() {
			if _, err := c.Process(t.Context(), message("1")); err != nil {
				t.Error(err)
			}
		})
		<-inside
		begin := time.Now()
		_, err := c.Process(t.Context(), message("1"))
		if !errors.Is(err, yekbar.ErrInFlight) || yekbar.CountsAsAttempt(err) || time.Since(begin) != 3*time.Second {
			t.Errorf("after %v: %v", time.Since(begin), err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := c.Process(ctx, message("1")); !errors.Is(err, context.Canceled) || yekbar.CountsAsAttempt(err) {
			t.Errorf("cancelled: %v", err)
		}
		close(release)
		all.Wait()
	})
}

func TestHandlersCannotChangeTheMessage(t *testing.T) {
	f := newFakeStore()
	c := consumer(t, f, func(_ context.Context, _ *fakeTx, m *yekbar.Message) error {
		m.Header.Set("a", "changed")
		m.ID, m.Payload = "other", []byte("other")
		return nil
	}, yekbar.Config{})
	m := message("1")
	m.Header.Add("a", "1")
	if _, err := c.Process(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	if m.ID != "1" || string(m.Payload) != "p" || m.Header.Get("a") != "1" {
		t.Errorf("the message became %+v", m)
	}
	if r, err := c.Process(t.Context(), message("1")); err != nil || r.Outcome != yekbar.Duplicate {
		t.Errorf("redelivered: %v, %v", r, err)
	}
}

func TestResultsAreGivenBackToDuplicates(t *testing.T) {
	f := newFakeStore()
	n := 0
	c, err := yekbar.NewResultConsumer("inventory", f, func(_ context.Context, tx *fakeTx, m *yekbar.Message) ([]byte, error) {
		n++
		return fmt.Appendf(nil, "receipt %d", n), nil
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if r, err := c.Process(t.Context(), message("1")); err != nil || string(r.Value) != "receipt 1" {
			t.Errorf("%+v, %v", r, err)
		}
	}
}

// A countingStore counts a consumer's attempts and reads of claims.
type countingStore struct {
	*memtest.Store
	attempts, reads int
	readErr         error // of the next reads
}

func (s *countingStore) Attempt(ctx context.Context, claims []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) ([]yekbar.Claimed, error) {
	s.attempts++
	return s.Store.Attempt(ctx, claims, fn)
}

func (s *countingStore) Claim(ctx context.Context, consumer, messageID string) (yekbar.Claimed, error) {
	s.reads++
	if s.readErr != nil {
		return yekbar.Claimed{}, s.readErr
	}
	return s.Store.Claim(ctx, consumer, messageID)
}

// If most messages are duplicates, a consumer reads the claim before it begins an
// attempt. The results are the same.
func TestClaimsAreReadFirstAmongDuplicates(t *testing.T) {
	s := &countingStore{Store: memtest.New()}
	handled := 0
	c, err := yekbar.NewResultConsumer("stock", s, func(context.Context, *memstore.Tx, *yekbar.Message) ([]byte, error) {
		handled++
		return []byte("done"), nil
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	process := func(id, payload string, want yekbar.Outcome) {
		t.Helper()
		r, err := c.Process(t.Context(), &yekbar.Message{ID: id, Payload: []byte(payload)})
		if err != nil || r.Outcome != want || string(r.Value) != "done" {
			t.Errorf("%s: %+v, %v", id, r, err)
		}
	}
	process("a", "1", yekbar.Applied)
	for range 20 {
		process("a", "1", yekbar.Duplicate)
	}
	if s.attempts > 6 || s.reads < 15 {
		t.Errorf("%d attempts and %d reads for 20 duplicates", s.attempts, s.reads)
	}
	conflict := (*yekbar.ConflictError)(nil)
	if _, err := c.Process(t.Context(), &yekbar.Message{ID: "a", Payload: []byte("2")}); !errors.As(err, &conflict) {
		t.Errorf("another payload: %v", err)
	}
	s.readErr = yekbar.ErrUnavailable
	process("a", "1", yekbar.Duplicate) // found by an attempt
	s.readErr = nil

	for i := range 20 {
		process(fmt.Sprint("new-", i), "1", yekbar.Applied)
	}
	before := s.reads
	for i := range 20 {
		process(fmt.Sprint("newer-", i), "1", yekbar.Applied)
	}
	if s.reads != before || handled != 41 {
		t.Errorf("%d reads among new messages, %d handled", s.reads-before, handled)
	}
}
