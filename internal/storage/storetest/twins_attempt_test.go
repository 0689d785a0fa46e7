package storetest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// seen is the memory of a store that reads a claim before it inserts it.
type seen struct {
	sync.Mutex
	ids map[string]bool
}

func (s *seen) has(c yekbar.Claim) bool {
	s.Lock()
	defer s.Unlock()
	return s.ids[c.Consumer+"\x00"+c.MessageID]
}

func (s *seen) add(c yekbar.Claim) {
	s.Lock()
	defer s.Unlock()
	s.ids[c.Consumer+"\x00"+c.MessageID] = true
}

var attemptTwins = []twin{
	{"stores the claim before it calls the handler", []string{"a failed attempt stores nothing", "if the context ends during the handler, nothing is stored", "a failed batch stores nothing"},
		attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
			got, err := r.Attempt(ctx, cs, nothing)
			if err != nil || !got[0].Fresh {
				return got, err
			}
			return got, r.apart(ctx, cs, fn)
		})},
	{"reads the claim first and then inserts it", []string{"if a copy in flight commits, a waiting copy is a duplicate", "if a copy in flight commits, five waiting copies are duplicates"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			known := &seen{ids: map[string]bool{}}
			return altered{r, func(ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
				if known.has(cs[0]) {
					return duplicates(cs), nil
				}
				if err := r.apart(ctx, cs, fn); err != nil {
					return nil, err
				}
				known.add(cs[0])
				_, err := r.Attempt(ctx, cs, nothing)
				return []yekbar.Claimed{{Fresh: true}}, err
			}}
		}},
	{"treats a copy in flight as a duplicate", []string{"if a copy in flight rolls back, a waiting copy is applied", "if a copy in flight rolls back, one of five waiting copies is applied", "Claim.Wait limits the wait for a copy in flight"},
		attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
			cs = slices.Clone(cs)
			for i := range cs {
				cs[i].Wait = 0
			}
			got, err := r.Attempt(ctx, cs, fn)
			if errors.Is(err, yekbar.ErrInFlight) {
				return duplicates(cs), nil
			}
			return got, err
		})},
	{"waits for a copy in flight without a limit", []string{"Claim.Wait limits the wait for a copy in flight"}, claims(func(c *yekbar.Claim) { c.Wait = time.Hour })},
	{"never waits for a copy in flight", []string{"Claim.Wait limits the wait for a copy in flight"}, claims(func(c *yekbar.Claim) { c.Wait = 0 })},
	{"limits the handler's statements by Claim.Wait", []string{"Claim.Wait does not limit the handler's statements"},
		attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
			return r.Attempt(ctx, cs, func(ctx context.Context, t tx, fresh []int) error {
				ctx, cancel := context.WithTimeout(ctx, cs[0].Wait)
				defer cancel()
				return fn(ctx, t, fresh)
			})
		})},
	{"adds its name to the handler's error", []string{"a handler's error keeps its text"},
		failures(func(_ []yekbar.Claim, err error) ([]yekbar.Claimed, error) { return nil, fmt.Errorf("store: %w", err) })},
	{"counts a failure of its own tables as a failed attempt", []string{"a missing table does not count as a failed attempt, in a savepoint either", "a failure of Yekbar's own tables does not count as a failed attempt"},
		failures(func(_ []yekbar.Claim, err error) ([]yekbar.Claimed, error) { return nil, errors.New(err.Error()) })},
	{"does not say which line ended the transaction", []string{"the error for a deferred Rollback says what to delete"},
		failures(func(_ []yekbar.Claim, err error) ([]yekbar.Claimed, error) {
			if errors.Is(err, yekbar.ErrBoundary) {
				return nil, yekbar.ErrBoundary
			}
			return nil, err
		})},
	{"returns errors without what they wrap", []string{"a failed attempt stores nothing", "a deadlock in the handler is transient, even if the handler hides it", "if the context ends during the handler, nothing is stored", "a store behind MapTx keeps its whole contract"},
		failures(func(_ []yekbar.Claim, err error) ([]yekbar.Claimed, error) { return nil, errors.New(err.Error()) })},
	{"returns every failure as ErrUnavailable", []string{"a unique violation in the handler's table is not a duplicate", "a constraint violation in the handler's table is not a duplicate"},
		failures(func(_ []yekbar.Claim, err error) ([]yekbar.Claimed, error) {
			return nil, errors.Join(err, yekbar.ErrUnavailable)
		})},
	{"treats every unique violation as a duplicate", []string{"a unique violation in the handler's table is not a duplicate", "a constraint violation in the handler's table is not a duplicate"},
		failures(func(cs []yekbar.Claim, err error) ([]yekbar.Claimed, error) {
			if errors.Is(err, memstore.ErrExists) {
				return duplicates(cs), nil
			}
			return nil, err
		})},
	{"commits the changes of a failed attempt", []string{"a failed attempt stores nothing", "a failed batch stores nothing"},
		byHand(func(ctx context.Context, t tx, fnErr error) error { return errors.Join(fnErr, t.Commit(ctx)) })},
	{"loses its connection when the handler panics", []string{"an attempt that panics stores nothing"},
		byHand(func(ctx context.Context, t tx, fnErr error) error {
			if fnErr != nil {
				return errors.Join(fnErr, t.Rollback())
			}
			return t.Commit(ctx)
		})},
	{"commits when the handler panics", []string{"an attempt that panics stores nothing"},
		attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
			var panicked any
			got, err := r.Attempt(ctx, cs, func(ctx context.Context, t tx, fresh []int) error {
				defer func() { panicked = recover() }()
				return fn(ctx, t, fresh)
			})
			if panicked != nil {
				panic(panicked)
			}
			return got, err
		})},
	{"undoes a failed statement and goes on with the transaction", []string{"after a failed statement there is no COMMIT, even if the handler hides the error", "a rollback to a savepoint undoes a failed statement"},
		func(r *right, i *instance) yekbar.Store[tx] {
			insert := i.Insert
			i.Insert = func(ctx context.Context, t tx, key string) error {
				if err := t.Savepoint("statement"); err != nil {
					return err
				}
				if err := insert(ctx, t, key); err != nil {
					return errors.Join(err, t.RollbackTo("statement"))
				}
				return t.Release("statement")
			}
			return r
		}},
	{"does not undo a failed statement at a rollback to a savepoint", []string{"a rollback to a savepoint undoes a failed statement"},
		func(r *right, i *instance) yekbar.Store[tx] {
			i.Savepoint = func(ctx context.Context, t tx, fn func(context.Context, tx) error) error { return fn(ctx, t) }
			return r
		}},
	{"executes statements after the end of the transaction", []string{"a transaction is unusable after its attempt"},
		func(r *right, i *instance) yekbar.Store[tx] {
			add := i.Add
			i.Add = func(ctx context.Context, t tx, key string, n int) error {
				err := add(ctx, t, key, n)
				if errors.Is(err, yekbar.ErrTxDone) {
					return r.apart(ctx, nil, func(ctx context.Context, t tx, _ []int) error { return add(ctx, t, key, n) })
				}
				return err
			}
			return r
		}},
	{"ignores the context", []string{"with a context that has ended, the handler is not called", "if the context ends during the handler, nothing is stored", "if the context ends, the wait for a copy in flight ends"},
		attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
			return r.Attempt(context.WithoutCancel(ctx), cs, fn)
		})},
	{"commits, and returns the context's error", []string{"if the context ends at a random moment, everything or nothing is stored"},
		attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
			got, err := r.Attempt(context.WithoutCancel(ctx), cs, fn)
			return got, errors.Join(err, ctx.Err())
		})},
	{"applies each message of a batch in its own transaction", []string{"a failed batch stores nothing", "a batch applies its new messages and no duplicates"},
		attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
			var got []yekbar.Claimed
			for i := range cs {
				one, err := r.Attempt(ctx, cs[i:i+1], func(ctx context.Context, t tx, _ []int) error { return fn(ctx, t, []int{i}) })
				if err != nil {
					return nil, err
				}
				got = append(got, one...)
			}
			return got, nil
		})},
	{"numbers the new messages of a batch from zero", []string{"a batch applies its new messages and no duplicates"},
		attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
			return r.Attempt(ctx, cs, func(ctx context.Context, t tx, fresh []int) error { return fn(ctx, t, all(cs[:len(fresh)])) })
		})},
	{"treats a whole batch as duplicates if one message is", []string{"a batch applies its new messages and no duplicates", "overlapping batches apply each message once"},
		attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
			got, err := r.Attempt(ctx, cs, func(ctx context.Context, t tx, fresh []int) error {
				if len(fresh) < len(cs) {
					return memstore.ErrExists
				}
				return fn(ctx, t, fresh)
			})
			if errors.Is(err, memstore.ErrExists) {
				return duplicates(cs), nil
			}
			return got, err
		})},
}

var boundaryTwins = []twin{
	{"lets the handler commit", []string{"a method that ends the transaction is reported as ErrBoundary", "SQL that ends the transaction is reported as ErrBoundary", "after SQL that may end the transaction, everything or nothing is stored"},
		byHand(func(ctx context.Context, t tx, fnErr error) error {
			if fnErr != nil {
				return errors.Join(fnErr, t.Rollback())
			}
			if err := t.Commit(ctx); !errors.Is(err, yekbar.ErrTxDone) {
				return err
			}
			return nil
		})},
	{"returns a broken boundary as a rollback", []string{"a method that ends the transaction is reported as ErrBoundary", "SQL that ends the transaction is reported as ErrBoundary"},
		failures(func(_ []yekbar.Claim, err error) ([]yekbar.Claimed, error) {
			if errors.Is(err, yekbar.ErrBoundary) {
				return nil, yekbar.ErrRolledBack
			}
			return nil, err
		})},
	{"refuses every ROLLBACK, also to a savepoint", []string{"savepoints that are set with SQL work, as in ORMs"}, executes(func(sql string) bool { return strings.HasPrefix(strings.ToUpper(sql), "ROLLBACK") },
		func(t tx, _ string) error { return t.Rollback() })},
	{"undoes a failed statement at RELEASE SAVEPOINT", []string{"savepoints that are set with SQL work, as in ORMs"}, executes(func(sql string) bool { return strings.HasPrefix(sql, "RELEASE") },
		func(t tx, _ string) error { return t.RollbackTo("SP1") })},
	{"sets a savepoint after a failed statement", []string{"savepoints that are set with SQL work, as in ORMs"},
		func(r *right, i *instance) yekbar.Store[tx] {
			exec, insert := i.Exec, i.Insert
			i.Insert = func(ctx context.Context, t tx, key string) error {
				if err := t.Savepoint("statement"); err != nil {
					return err
				}
				return insert(ctx, t, key)
			}
			i.Exec = func(ctx context.Context, t tx, sql string) error {
				if err := exec(ctx, t, sql); err == nil || !strings.HasPrefix(sql, "SAVEPOINT") {
					return err
				}
				return errors.Join(t.RollbackTo("statement"), exec(ctx, t, sql))
			}
			return r
		}},
}

// executes returns a twist that replaces Exec for the statements that which
// selects.
func executes(which func(sql string) bool, wrong func(t tx, sql string) error) func(*right, *instance) yekbar.Store[tx] {
	return func(r *right, i *instance) yekbar.Store[tx] {
		exec := i.Exec
		i.Exec = func(ctx context.Context, t tx, sql string) error {
			if which(sql) {
				return wrong(t, sql)
			}
			return exec(ctx, t, sql)
		}
		return r
	}
}
