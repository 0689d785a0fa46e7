package storetest_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// binding is the right store with another Bind.
type binding struct {
	*right
	bind func(t tx) (yekbar.Session, error)
}

func (b binding) Bind(t tx) (yekbar.Session, error) { return b.bind(t) }

// elsewhere is a session that writes in a transaction of its own.
type elsewhere struct{ r *right }

func (s elsewhere) Claim(ctx context.Context, c yekbar.Claim) (yekbar.Claimed, error) {
	got, err := s.r.Attempt(ctx, []yekbar.Claim{c}, nothing)
	if err != nil {
		return yekbar.Claimed{}, err
	}
	return got[0], nil
}

func (s elsewhere) SetResult(context.Context, yekbar.Claim, []byte) error { return nil }

// hasty is a session that treats a copy in flight as a duplicate.
type hasty struct{ yekbar.Session }

func (s hasty) Claim(ctx context.Context, c yekbar.Claim) (yekbar.Claimed, error) {
	got, err := s.Session.Claim(ctx, c)
	if errors.Is(err, yekbar.ErrInFlight) {
		return yekbar.Claimed{State: yekbar.StateApplied}, nil
	}
	return got, err
}

// forgetful is a session whose Undoable undoes nothing, but says that it did.
type forgetful struct{ storage.UndoSession }

func (s forgetful) Undoable(_ context.Context, _ yekbar.Claim, fn func() error) (undone bool, err error) {
	err = fn()
	return err != nil, err
}

var sessionTwins = []twin{
	{"keeps the claim of a message that it removed from a batch", []string{"a message that is undone leaves nothing, and the rest of its batch is applied"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return binding{r, func(t tx) (yekbar.Session, error) {
				s, err := r.Bind(t)
				if err != nil {
					return nil, err
				}
				return forgetful{s.(storage.UndoSession)}, nil
			}}
		}},
	{"claims outside of the caller's transaction", []string{"Bind works with the store's own transaction", "Bind works with a caller's own transaction", "a claim in a caller's own transaction makes other deliveries wait"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return binding{r, func(tx) (yekbar.Session, error) { return elsewhere{r}, nil }}
		}},
	{"binds only transactions that it has begun", []string{"Bind works with a caller's own transaction", "a store behind MapTx keeps its whole contract"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return binding{r, func(t tx) (yekbar.Session, error) {
				if err := t.Savepoint("probe"); err != nil || t.Commit(canceled()) == nil || !errors.Is(t.Put("", nil), yekbar.ErrBoundary) {
					return nil, errors.New("not mine")
				}
				return r.Bind(t)
			}}
		}},
	{"treats a copy in flight as a duplicate in sessions", []string{"a claim in a caller's own transaction makes other deliveries wait"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return binding{r, func(t tx) (yekbar.Session, error) {
				s, err := r.Bind(t)
				return hasty{s}, err
			}}
		}},
}

func canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// holding is the right store with another Hold.
type holding struct {
	*right
	hold func(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (bool, error)
}

func (s holding) Hold(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (bool, error) {
	return s.hold(ctx, h, version)
}

func holds(wrong func(r *right, ctx context.Context, h yekbar.HeldMessage, version yekbar.Version) (bool, error)) func(*right, *instance) yekbar.Store[tx] {
	return func(r *right, _ *instance) yekbar.Store[tx] {
		return holding{r, func(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (bool, error) {
			return wrong(r, ctx, *h, version)
		}}
	}
}

var holdTwins = []twin{
	{"stores no held messages", []string{"Hold stores a message that has no claim", "Hold replaces a parked message, but a dead one stays dead", "Hold stores any content"},
		holds(func(*right, context.Context, yekbar.HeldMessage, yekbar.Version) (bool, error) { return true, nil })},
	{"marks a held message as applied", []string{"Hold stores a message that has no claim"},
		holds(func(r *right, ctx context.Context, h yekbar.HeldMessage, version yekbar.Version) (bool, error) {
			h.State = yekbar.StateApplied
			return r.Hold(ctx, &h, version)
		})},
	{"holds an applied message", []string{"Hold refuses an applied message, unless its transaction boundary broke", "Hold waits for an attempt in flight"},
		holds(func(r *right, ctx context.Context, h yekbar.HeldMessage, version yekbar.Version) (bool, error) {
			h.Reason = yekbar.ReasonBoundary
			return r.Hold(ctx, &h, version)
		})},
	{"keeps a message applied whose transaction boundary broke", []string{"Hold refuses an applied message, unless its transaction boundary broke"},
		holds(func(r *right, ctx context.Context, h yekbar.HeldMessage, version yekbar.Version) (bool, error) {
			h.Reason = yekbar.ReasonPermanent
			return r.Hold(ctx, &h, version)
		})},
	{"replaces a dead message by a parked one", []string{"simultaneous calls of Hold store one message, dead if any call says so", "Hold replaces a parked message, but a dead one stays dead"},
		holds(func(r *right, ctx context.Context, h yekbar.HeldMessage, version yekbar.Version) (bool, error) {
			ok, err := r.Hold(ctx, &h, version)
			if c, cerr := r.Claim(ctx, h.Consumer, h.MessageID); cerr == nil && c.State == yekbar.StateDead {
				err = errors.Join(err, r.Replay(ctx, h.Consumer, h.MessageID, storage.AnyVersion, nil, yekbar.Actor{Name: "twin", Reason: "wrong"}))
			}
			return ok, err
		})},
	{"never replaces a parked message", []string{"Hold replaces a parked message, but a dead one stays dead"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			var first atomic.Bool
			return holding{r, func(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (bool, error) {
				if first.CompareAndSwap(false, true) {
					return r.Hold(ctx, h, version)
				}
				return true, nil
			}}
		}},
	{"stores messages as text", []string{"Hold stores any content"},
		holds(func(r *right, ctx context.Context, h yekbar.HeldMessage, version yekbar.Version) (bool, error) {
			if strings.Contains(strings.Join(h.Errors, ""), "\x00") {
				return false, errors.New("invalid byte sequence")
			}
			return r.Hold(ctx, &h, version)
		})},
	{"holds a message without waiting for an attempt in flight", []string{"Hold waits for an attempt in flight", "of Hold and Attempt at the same time, exactly one succeeds"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			var attempted sync.Map
			return struct {
				altered
				storage.Backend
			}{
				altered{r, func(ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
					got, err := r.Attempt(ctx, cs, fn)
					if err == nil && got[0].Fresh {
						attempted.Store(cs[0].MessageID, true)
					}
					return got, err
				}},
				holding{r, func(ctx context.Context, h *yekbar.HeldMessage, _ yekbar.Version) (bool, error) {
					_, applied := attempted.Load(h.MessageID)
					return !applied, nil
				}},
			}
		}},
	{"inserts a claim for a message that is not parked", []string{"Claim.FromParked applies a parked message once"}, claims(func(c *yekbar.Claim) { c.FromParked = false })},
	{"deletes a parked message before it calls the handler", []string{"Claim.FromParked applies a parked message once"},
		attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
			if !cs[0].FromParked {
				return r.Attempt(ctx, cs, fn)
			}
			got, err := r.Attempt(ctx, cs, nothing)
			if err != nil || !got[0].Fresh {
				return got, err
			}
			return got, r.apart(ctx, cs, fn)
		})},
}

// stating is the right store with another AttemptStatements.
type stating struct {
	*right
	attempt func(ctx context.Context, cs []yekbar.Claim, ss [][]yekbar.Statement) ([]yekbar.Claimed, error)
}

func (s stating) AttemptStatements(ctx context.Context, cs []yekbar.Claim, ss [][]yekbar.Statement) ([]yekbar.Claimed, error) {
	return s.attempt(ctx, cs, ss)
}

func states(wrong func(r *right, ctx context.Context, cs []yekbar.Claim, ss [][]yekbar.Statement) ([]yekbar.Claimed, error)) func(*right, *instance) yekbar.Store[tx] {
	return func(r *right, _ *instance) yekbar.Store[tx] {
		return stating{r, func(ctx context.Context, cs []yekbar.Claim, ss [][]yekbar.Statement) ([]yekbar.Claimed, error) {
			return wrong(r, ctx, cs, ss)
		}}
	}
}

var statementTwins = []twin{
	{"executes the statements of duplicates", []string{"statements: a message is applied once, and a duplicate changes nothing", "statements: a batch applies its new messages only", "statements: a delivery waits for a copy in flight"},
		states(func(r *right, ctx context.Context, cs []yekbar.Claim, ss [][]yekbar.Statement) ([]yekbar.Claimed, error) {
			got, err := r.AttemptStatements(ctx, cs, ss)
			for i := range got {
				if !got[i].Fresh {
					err = errors.Join(err, r.apart(ctx, nil, func(_ context.Context, t tx, _ []int) error { return execute(t, ss[i]) }))
				}
			}
			return got, err
		})},
	{"returns an error for duplicates whose statements would fail", []string{"statements: a message is applied once, and a duplicate changes nothing"},
		states(func(r *right, ctx context.Context, cs []yekbar.Claim, ss [][]yekbar.Statement) ([]yekbar.Claimed, error) {
			got, err := r.AttemptStatements(ctx, cs, ss)
			if err != nil || got[0].Fresh {
				return got, err
			}
			t, err := r.Store.Begin(ctx)
			if err != nil {
				return nil, err
			}
			return got, errors.Join(execute(t, ss[0]), t.Rollback())
		})},
	{"ignores Statement.MinRows", []string{"statements: a failed attempt stores nothing", "statements: a batch applies its new messages only"},
		states(func(r *right, ctx context.Context, cs []yekbar.Claim, ss [][]yekbar.Statement) ([]yekbar.Claimed, error) {
			for _, s := range ss {
				for i := range s {
					s[i].MinRows = 0
				}
			}
			return r.AttemptStatements(ctx, cs, ss)
		})},
	{"treats a statement's unique violation as a duplicate", []string{"statements: a failed attempt stores nothing"},
		states(func(r *right, ctx context.Context, cs []yekbar.Claim, ss [][]yekbar.Statement) ([]yekbar.Claimed, error) {
			got, err := r.AttemptStatements(ctx, cs, ss)
			if errors.Is(err, memstore.ErrExists) {
				return duplicates(cs), nil
			}
			return got, err
		})},
}

// migrating is the right store with another MigrateTo.
type migrating struct {
	*right
	to func(ctx context.Context, version int) error
}

func (m migrating) Migrate(ctx context.Context) error                { return m.to(ctx, 1) }
func (m migrating) MigrateTo(ctx context.Context, version int) error { return m.to(ctx, version) }

var schemaTwins = []twin{
	{"migrates an empty database only", []string{"migrations run up and down, repeatedly and at the same time"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return migrating{r, func(ctx context.Context, version int) error {
				if int(r.version.Load()) == version {
					return errors.New("table exists")
				}
				return r.MigrateTo(ctx, version)
			}}
		}},
	{"drops the tables at each migration", []string{"migrations run up and down, repeatedly and at the same time"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return migrating{r, func(ctx context.Context, version int) error {
				return errors.Join(r.MigrateTo(ctx, 0), r.MigrateTo(ctx, version))
			}}
		}},
	{"works without its tables", []string{"missing tables do not count as a failed attempt"},
		attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
			return r.Store.Attempt(ctx, cs, fn)
		})},
	{"counts missing tables as a failed attempt", []string{"missing tables do not count as a failed attempt"},
		failures(func(_ []yekbar.Claim, err error) ([]yekbar.Claimed, error) { return nil, errors.New(err.Error()) })},
}
