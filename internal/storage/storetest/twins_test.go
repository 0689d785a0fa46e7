package storetest_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/storetest"
)

// A twin is a wrong store: the right store with one mistake, and the checks that
// must fail for it.
type twin struct {
	mistake string // completes "a store that …"
	caught  []string
	// twist makes the wrong store from the right one. It may also change the
	// Instance, if the mistake is in what happens to the user's transaction.
	twist func(r *right, i *instance) yekbar.Store[tx]
}

// TestTwins runs the checks on wrong stores. Each wrong store must fail the checks
// that are named with it, and each check needs a wrong store that fails it.
func TestTwins(t *testing.T) {
	twins := slices.Concat(claimTwins, entityTwins, attemptTwins, boundaryTwins, sessionTwins, holdTwins, parkAllTwins, versionTwins, dueTwins, heldTwins, countTwins, clearTwins,
		operatorTwins, publicTwins, byHandTwins, replayTwins, bulkTwins, eraseTwins, surveyTwins, retentionTwins, registryTwins, minuteTwins, rateTwins, renewalTwins, destinationTwins, failureCountTwins, scheduleTwins, statementTwins, schemaTwins, outboxTwins, outboxQueueTwins, effectTwins, timerTwins, alarmTwins, trailTwins)
	proven := map[string]bool{}
	for _, w := range twins {
		for _, name := range w.caught {
			proven[name] = true
			t.Run(w.mistake+": "+name, func(t *testing.T) {
				t.Parallel()
				v := storetest.Judge(t, fixture(func(testing.TB) *instance {
					r, i := newRight()
					i.Store = w.twist(r, i)
					if _, ok := i.Store.(storage.Backend); !ok {
						t.Errorf("the wrong store, a %T, is no storage.Backend; want only its one mistake", i.Store)
					}
					return i
				}), name, 3*time.Second) // some wrong stores hang
				if !v.Failed {
					t.Errorf("the check passed for a store that %s; want it to fail. It printed: %s", w.mistake, v.Said)
				}
				if v.Skipped {
					t.Errorf("the check was skipped: %s", v.Said)
				}
			})
		}
	}
	for _, name := range storetest.Names() {
		if !proven[name] {
			t.Errorf("the check %q has no wrong store that proves it can fail", name)
		}
	}
}

// altered is the right store with another Attempt.
type altered struct {
	*right
	attempt func(ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error)
}

func (a altered) Attempt(ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
	return a.attempt(ctx, cs, fn)
}

// attempts returns a twist that replaces Attempt.
func attempts(wrong func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error)) func(*right, *instance) yekbar.Store[tx] {
	return func(r *right, _ *instance) yekbar.Store[tx] {
		return altered{r, func(ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
			return wrong(r, ctx, cs, fn)
		}}
	}
}

// claims returns a twist that changes each claim before it is written.
func claims(change func(*yekbar.Claim)) func(*right, *instance) yekbar.Store[tx] {
	return attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
		cs = slices.Clone(cs)
		for i := range cs {
			change(&cs[i])
		}
		return r.Attempt(ctx, cs, fn)
	})
}

// answers returns a twist that changes each result of a successful Attempt.
func answers(change func(yekbar.Claim, *yekbar.Claimed)) func(*right, *instance) yekbar.Store[tx] {
	return attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
		got, err := r.Attempt(ctx, cs, fn)
		for i := range got {
			change(cs[i], &got[i])
		}
		return got, err
	})
}

// failures returns a twist that changes what a failed Attempt returns.
func failures(change func([]yekbar.Claim, error) ([]yekbar.Claimed, error)) func(*right, *instance) yekbar.Store[tx] {
	return attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
		got, err := r.Attempt(ctx, cs, fn)
		if err != nil {
			return change(cs, err)
		}
		return got, nil
	})
}

func ids(change func(string) string) func(*right, *instance) yekbar.Store[tx] {
	return claims(func(c *yekbar.Claim) { c.MessageID = change(c.MessageID) })
}

// byHand returns a twist whose Attempt has a transaction without a guard. end gets
// the handler's error and ends the transaction.
func byHand(end func(ctx context.Context, t tx, fnErr error) error) func(*right, *instance) yekbar.Store[tx] {
	return attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
		t, err := r.Store.Begin(ctx)
		if err != nil {
			return nil, err
		}
		s, err := r.Bind(t)
		if err != nil {
			return nil, err
		}
		got := make([]yekbar.Claimed, len(cs))
		var fresh []int
		for i, c := range cs {
			if got[i], err = s.Claim(ctx, c); err != nil {
				return nil, errors.Join(err, t.Rollback())
			}
			if got[i].Fresh {
				fresh = append(fresh, i)
			}
		}
		if len(fresh) == 0 {
			return got, t.Rollback()
		}
		return got, end(ctx, t, fn(ctx, t, fresh))
	})
}

func nothing(context.Context, tx, []int) error { return nil }

// apart calls fn in a transaction that does not have the claims.
func (r *right) apart(ctx context.Context, cs []yekbar.Claim, fn body) error {
	t, err := r.Store.Begin(ctx)
	if err != nil {
		return err
	}
	if err := fn(ctx, t, all(cs)); err != nil {
		return errors.Join(err, t.Rollback())
	}
	return t.Commit(ctx)
}

func all(cs []yekbar.Claim) []int {
	var is []int
	for i := range cs {
		is = append(is, i)
	}
	return is
}

func duplicates(cs []yekbar.Claim) []yekbar.Claimed {
	var got []yekbar.Claimed
	for _, c := range cs {
		got = append(got, yekbar.Claimed{State: yekbar.StateApplied, Fingerprint: c.Fingerprint, At: time.Now()})
	}
	return got
}
