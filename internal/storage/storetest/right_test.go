package storetest_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/memfixture"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/internal/storage/storetest"
	"github.com/yekbar-go/yekbar/store/memstore"
)

type (
	tx       = *memstore.Tx
	instance = storetest.Instance[tx]
	body     = func(context.Context, tx, []int) error
)

// A right store is a memstore that also has statements and tables to migrate. So
// it has everything that the suite checks, and twins can do all of it wrong.
type right struct {
	*memtest.Store
	public  yekbar.OperatorStore
	version atomic.Int32
	spoilt  atomic.Bool // Instance.Spoil was called: the table of results refuses rows
}

func newRight() (*right, *instance) {
	public := memstore.NewWith(memstore.Config{Links: true})
	r := &right{Store: memtest.Of(public), public: public}
	r.version.Store(1)
	i := memfixture.Over(r.Store)
	i.Store, i.Linked = r, r
	i.Missing = func(_ context.Context, t tx) error { return fail(t, "no such table") }
	i.Spoil = func(context.Context) error { r.spoilt.Store(true); return nil }
	i.OutboxSQL = r.outboxSQL(func(*outboxtable.Addition) {})
	i.Statements = &storetest.Statements{
		Add:    func(key string, n int) yekbar.Statement { return yekbar.Statement{SQL: "add", Args: []any{key, n}} },
		Update: func(key string, n int) yekbar.Statement { return yekbar.Statement{SQL: "update", Args: []any{key, n}} },
		Insert: func(key string) yekbar.Statement { return yekbar.Statement{SQL: "insert", Args: []any{key}} },
	}
	return r, i
}

func fixture(open func(t testing.TB) *instance) storetest.Fixture[tx] {
	return storetest.Fixture[tx]{New: open, NewSingle: open, Dialect: "memory"}
}

// Unwrap leads only to the public store's methods for operators, and not to its backend.
func (r *right) Unwrap() any { return struct{ yekbar.OperatorStore }{r.public} }

func (r *right) Bind(t tx) (yekbar.Session, error) {
	s, err := r.Store.Bind(t)
	if err != nil {
		return nil, err
	}

	if r.spoilt.Load() {
		return spoiltSession{s.(storage.Session), t}, nil
	}
	return statementSession{s.(storage.UndoSession), t}, nil
}

// A statementSession is memstore's session with statements.
type statementSession struct {
	storage.UndoSession
	t tx
}

func (s statementSession) Execute(_ context.Context, ss []yekbar.Statement) error {
	return execute(s.t, ss)
}

// spoiltSession is a session whose SetResult fails.
type spoiltSession struct {
	storage.Session
	t tx
}

func (s spoiltSession) SetResult(context.Context, yekbar.Claim, []byte) error {
	return fail(s.t, "the table results refuses the row")
}

// fail makes the transaction fail as a failed statement does, for a reason that is
// not the message's fault.
func fail(t tx, why string) error {
	return fmt.Errorf("%w: %s: %w", yekbar.ErrEnvironment, why, errors.Join(t.Insert("fail", nil), t.Insert("fail", nil)))
}

func (r *right) Attempt(ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
	if err := r.Check(ctx); err != nil {
		return nil, err
	}
	got, err := r.Store.Attempt(ctx, cs, fn)
	if errors.Is(err, yekbar.ErrRolledBack) && r.spoilt.Load() {
		err = fmt.Errorf("%w: the table results refused a row: %w", yekbar.ErrEnvironment, err)
	}
	return got, err
}

func (r *right) AttemptStatements(ctx context.Context, cs []yekbar.Claim, ss [][]yekbar.Statement) ([]yekbar.Claimed, error) {
	return r.Attempt(ctx, cs, func(_ context.Context, t tx, fresh []int) error {
		for _, i := range fresh {
			if err := execute(t, ss[i]); err != nil {
				return err
			}
		}
		return nil
	})
}

func execute(t tx, ss []yekbar.Statement) error {
	for i, s := range ss {
		rows, err := 1, error(nil)
		switch s.SQL {
		case "add":
			err = memfixture.Add(t, s.Args[0].(string), s.Args[1].(int))
		case "update":
			if _, ok := t.Get(s.Args[0].(string)); !ok {
				rows = 0
				break
			}
			err = memfixture.Add(t, s.Args[0].(string), s.Args[1].(int))
		case "insert":
			err = t.Insert(s.Args[0].(string), []byte("1"))
		default:
			err = errors.New("not a statement: " + s.SQL)
		}
		if err != nil {
			return err
		}
		if rows < s.MinRows {
			return &yekbar.RowsError{Index: i, MinRows: s.MinRows, Rows: rows}
		}
	}
	return nil
}

func (r *right) Check(context.Context) error {
	if r.version.Load() == 0 {
		return fmt.Errorf("no tables: %w", yekbar.ErrSchema)
	}
	return nil
}

func (r *right) Migrate(ctx context.Context) error { return r.MigrateTo(ctx, 1) }

func (r *right) MigrateTo(_ context.Context, version int) error {
	if version < 0 || version > 1 {
		return fmt.Errorf("there is no version %d", version)
	}
	if r.version.Swap(int32(version)) == 1 && version == 0 {
		r.GoBackTo(memtest.New())
	}
	return nil
}

func (r *right) MigrationSQL(from, to int) (string, error) { return fmt.Sprint(from, to), nil }

func (r *right) SchemaVersion(context.Context) (have, want int, err error) {
	return int(r.version.Load()), 1, nil
}

// TestRight runs all checks on the right store. Each must pass.
func TestRight(t *testing.T) {
	for _, name := range storetest.Names() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v := storetest.Judge(t, fixture(func(testing.TB) *instance { _, i := newRight(); return i }), name, time.Minute)
			if v.Failed {
				t.Error(v.Said)
			}
		})
	}
}
