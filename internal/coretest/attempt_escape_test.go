package coretest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/yekbar-go/yekbar"
)

// newEscapingStore returns a store whose first attempt is committed by its handler.
// Each claim can be turned to dead only after so many failures.
func newEscapingStore(failures int, with error) *fakeStore {
	f := newFakeStore()
	f.atCommit = func(call int, _ []yekbar.Claim) (error, bool) {
		if call == 0 {
			return &yekbar.BoundaryError{What: "CALL", Escaped: true}, true
		}
		return nil, true
	}
	failed := map[string]int{}
	f.atHold = func(h *yekbar.HeldMessage) error {
		if failed[h.MessageID] >= failures {
			return nil
		}
		failed[h.MessageID]++
		return with
	}
	return f
}

// describe returns a short text for each result: "keep it" if a worker must
// keep the message, "escaped" if its handler left the transaction and its claim
// is dead.
func describe(rs ...yekbar.BatchResult) []string {
	words := make([]string, len(rs))
	for i, r := range rs {
		b := (*yekbar.BoundaryError)(nil)
		switch escaped := errors.As(r.Err, &b) && b.Escaped; {
		case r.Err == nil:
			words[i] = fmt.Sprintf("%v, %s", r.Outcome, r.State)
		case escaped && errors.Is(r.Err, yekbar.ErrUnavailable) && !yekbar.CountsAsAttempt(r.Err):
			words[i] = "keep it"
		case escaped:
			words[i] = "escaped"
		default:
			words[i] = r.Err.Error()
		}
	}
	return words
}

func one(r yekbar.Result, err error) []yekbar.BatchResult {
	return []yekbar.BatchResult{{Result: r, Err: err}}
}

func TestHalfAChangeIsNeverADuplicate(t *testing.T) {
	classes := []error{
		yekbar.ErrTransient, yekbar.ErrUnavailable, yekbar.ErrCommitUnknown, yekbar.ErrEnvironment, yekbar.ErrSchema, yekbar.ErrInFlight,
		errors.New("an error of another kind"),
	}
	// The results of successive deliveries, by the number of failures to turn the
	// claim to dead. One call makes up to five tries.
	deliveries := map[int][]string{
		1:             {"escaped", "duplicate, dead"},
		4:             {"escaped", "duplicate, dead"},
		7:             {"keep it", "escaped", "duplicate, dead"},
		math.MaxInt32: {"keep it", "keep it", "keep it"},
	}
	for name, process := range map[string]func(context.Context, *yekbar.Consumer[*fakeTx]) []yekbar.BatchResult{
		"Process": func(ctx context.Context, c *yekbar.Consumer[*fakeTx]) []yekbar.BatchResult {
			return one(c.Process(ctx, message("1")))
		},
		"ProcessHeld": func(ctx context.Context, c *yekbar.Consumer[*fakeTx]) []yekbar.BatchResult {
			return one(c.ProcessHeld(ctx, &yekbar.HeldMessage{Consumer: "inventory", MessageID: "1", Message: *message("1")}))
		},
		"ProcessBatch": func(ctx context.Context, c *yekbar.Consumer[*fakeTx]) []yekbar.BatchResult {
			return c.ProcessBatch(ctx, batch("1", "2", "3"))
		},
	} {
		for _, class := range classes {
			for failures, want := range deliveries {
				t.Run(fmt.Sprintf("%s/%v/%d", name, class, failures), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						f := newEscapingStore(failures, fmt.Errorf("hold: %w", class))
						c := consumer(t, f, add, yekbar.Config{})
						for i, fate := range want {
							got := describe(process(t.Context(), c)...)
							if !slices.Equal(got, slices.Repeat([]string{fate}, len(got))) {
								t.Errorf("delivery %d: %q, want %q", i, got, fate)
							}
						}
						if f.effects["1"] != 1 {
							t.Errorf("the handler's change was made %d times", f.effects["1"])
						}
					})
				})
			}
		}
	}
}

// A lost connection or a deadlock is usually tried again, but not if the
// handler left its transaction in the same attempt.
func TestAnEscapedAttemptIsNotTriedAgain(t *testing.T) {
	for _, beside := range []error{yekbar.ErrTransient, yekbar.ErrUnavailable, yekbar.ErrCommitUnknown} {
		for _, ids := range [][]string{{"1"}, {"1", "2"}} {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeStore()
				f.atCommit = func(int, []yekbar.Claim) (error, bool) {
					return errors.Join(&yekbar.BoundaryError{What: "CALL", Escaped: true}, beside), true
				}
				got := describe(consumer(t, f, add, yekbar.Config{}).ProcessBatch(t.Context(), batch(ids...))...)
				if !slices.Equal(got, slices.Repeat([]string{"escaped"}, len(ids))) || len(f.calls) != 1 {
					t.Errorf("%v: %q after %d attempts", beside, got, len(f.calls))
				}
			})
		}
	}
}

func TestAnEscapedMessageHoldsUpOnlyItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newEscapingStore(math.MaxInt32, yekbar.ErrUnavailable)
		c := consumer(t, f, add, yekbar.Config{})
		ms := batch("1", "2", "3", "4")
		for i, key := range []string{"a", "b", "a", "b"} {
			ms[i].OrderingKey = key
		}
		if got := describe(c.ProcessInOrder(t.Context(), ms[:1])...); got[0] != "keep it" {
			t.Fatalf("the first delivery: %q", got)
		}
		rs := c.ProcessInOrder(t.Context(), ms)
		if got := describe(rs[0], rs[1], rs[3]); !slices.Equal(got, []string{"keep it", "applied, applied", "applied, applied"}) || !errors.Is(rs[2].Err, yekbar.ErrBehind) {
			t.Errorf("%q, and behind the first: %v", got, rs[2].Err)
		}
	})
}

// A statementStore is a fakeStore that runs statements. Each of them is an effect.
type statementStore struct{ *fakeStore }

func (s statementStore) AttemptStatements(ctx context.Context, claims []yekbar.Claim, ss [][]yekbar.Statement) ([]yekbar.Claimed, error) {
	return s.Attempt(ctx, claims, func(_ context.Context, tx *fakeTx, fresh []int) error {
		for _, i := range fresh {
			for _, statement := range ss[i] {
				tx.Add(statement.SQL)
			}
		}
		return nil
	})
}

func TestAStatementThatCommitsTurnsTheClaimToDead(t *testing.T) {
	f := newEscapingStore(0, nil)
	c, err := yekbar.NewStatementConsumer("inventory", statementStore{f}, func(_ context.Context, m *yekbar.Message) ([]yekbar.Statement, error) {
		return []yekbar.Statement{{SQL: "CALL " + m.ID}}, nil
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"escaped", "duplicate, dead"} {
		if got := describe(c.ProcessBatch(t.Context(), batch("1", "2"))...); !slices.Equal(got, []string{want, want}) {
			t.Errorf("delivery %d: %q, want %q", i, got, want)
		}
	}
}

// If a store finds out later that the handler of one message left its
// transaction, only that message's claim becomes dead.
func TestAnEscapeThatIsFoundLate(t *testing.T) {
	f := newFakeStore()
	f.atClaim = func(call int, _ []yekbar.Claim) error {
		if call == 0 {
			return &yekbar.BatchError{Index: 1, Err: &yekbar.BoundaryError{What: "CALL", Escaped: true}}
		}
		return nil
	}
	c := consumer(t, f, add, yekbar.Config{})
	for i, want := range [][]string{{"escaped", "escaped", "escaped"}, {"applied, applied", "duplicate, dead", "applied, applied"}} {
		if got := describe(c.ProcessBatch(t.Context(), batch("1", "2", "3"))...); !slices.Equal(got, want) {
			t.Errorf("delivery %d: %q, want %q", i+1, got, want)
		}
	}
}

func TestAnEscapedBoundaryTurnsTheClaimToDead(t *testing.T) {
	f := newFakeStore()
	f.atCommit = func(call int, _ []yekbar.Claim) (error, bool) {
		if call == 0 {
			return &yekbar.BoundaryError{What: "CALL", Escaped: true}, true
		}
		return nil, true
	}
	c := consumer(t, f, add, yekbar.Config{})
	if _, err := c.Process(t.Context(), message("1")); !errors.Is(err, yekbar.ErrBoundary) {
		t.Errorf("got %v", err)
	}
	if len(f.held) != 1 || f.held[0].Reason != yekbar.ReasonBoundary || f.held[0].State != yekbar.StateDead || string(f.held[0].Message.Payload) != "p" {
		t.Fatalf("held %+v", f.held)
	}
	if r, err := c.Process(t.Context(), message("1")); err != nil || r.Outcome != yekbar.Duplicate || r.State != yekbar.StateDead {
		t.Errorf("redelivered: %+v, %v", r, err)
	}
}
