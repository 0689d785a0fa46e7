package sqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/storetest"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// A sqlFixture makes stores over one driver, for storetest and for sqlTest.
type sqlFixture struct {
	drivers.Driver
	config    sqlstore.Config
	unguarded bool
	options   string // added to the DSN of the store's pool
}

func (f sqlFixture) suite() storetest.Fixture[*sql.Tx] {
	open := func(conns int) func(testing.TB) *storetest.Instance[*sql.Tx] {
		return func(t testing.TB) *storetest.Instance[*sql.Tx] { return f.instance(t, conns) }
	}
	suite := storetest.Fixture[*sql.Tx]{New: open(8), NewSingle: open(1), Dialect: f.Dialect.String(), Unguarded: f.unguarded}
	if f.Second && testing.Short() {
		suite.NewSingle = nil // the dialect's first server shows that
	}
	return suite
}

// instance returns a migrated store over a fresh database.
func (f sqlFixture) instance(t testing.TB, conns int) *storetest.Instance[*sql.Tx] {
	t.Helper()
	dsn := f.DSN(t)
	db := f.Open(t, dsn+f.options, !f.unguarded)
	db.SetMaxOpenConns(conns)
	return f.Instance(t, db, dsn, f.config)
}

// A sqlTest is a store whose database also has a table of counters, for the
// changes that handlers make.
type sqlTest struct {
	*storetest.Instance[*sql.Tx]
	testing.TB
	ctx context.Context
	dsn string
	// direct is another pool to the same database, without the guard.
	direct *sql.DB
}

// newSQLTest makes a sqlTest over the database that d.DSN returns.
func newSQLTest(t testing.TB, d drivers.Driver, f sqlFixture) *sqlTest {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	dsn := d.DSN(t)
	f.Driver = d
	f.DSN = func(testing.TB) string { return dsn }
	return &sqlTest{f.instance(t, 8), t, ctx, dsn, d.Open(t, dsn, false)}
}

// withoutDeadline is for a test that does much work, and whose waits have limits of their own. A
// deadline for all of that work would only test the machine's speed.
func (s *sqlTest) withoutDeadline() *sqlTest {
	s.ctx = s.Context()
	return s
}

func sqlClaim(id string) []yekbar.Claim {
	return []yekbar.Claim{{Consumer: "test", MessageID: id, Wait: time.Second}}
}

// attempt claims id, adds 1 to the counter of that name, and calls more.
func (s *sqlTest) attempt(ctx context.Context, id string, more func(ctx context.Context, tx *sql.Tx) error) (fresh bool, err error) {
	got, err := s.Store.Attempt(ctx, sqlClaim(id), func(ctx context.Context, tx *sql.Tx, _ []int) error {
		if err := s.Add(ctx, tx, id, 1); err != nil {
			return err
		}
		if more == nil {
			return nil
		}
		return more(ctx, tx)
	})
	return err == nil && got[0].Fresh, err
}

// stored returns the number of committed claims of all messages, and the value of
// the counter id.
func (s *sqlTest) stored(id string) (claims, counter int) {
	s.Helper()
	n, err := s.Claims(s.ctx)
	if err != nil {
		s.Fatal(err)
	}
	c, err := s.Read(s.ctx, id)
	if err != nil {
		s.Fatal(err)
	}
	return n, c
}

// want compares what is committed, see stored.
func (s *sqlTest) want(id string, claims, counter int) {
	s.Helper()
	if n, c := s.stored(id); n != claims || c != counter {
		s.Errorf("%d claims, counter %q is %d; want %d and %d", n, id, c, claims, counter)
	}
}

// settle repeats an attempt until it succeeds, as a consumer does. It returns
// whether the claim was new.
func (s *sqlTest) settle(id string) (fresh bool) {
	s.Helper()
	pause := yekbar.Backoff{Min: 5 * time.Millisecond, Max: 200 * time.Millisecond}
	for n := 1; ; n++ {
		fresh, err := s.attempt(s.ctx, id, nil)
		if err == nil {
			return fresh
		}
		if yekbar.CountsAsAttempt(err) && !errors.Is(err, yekbar.ErrTransient) {
			s.Fatalf("settling %q: %v", id, err)
		}
		select {
		case <-time.After(pause.Pause(n)):
		case <-s.ctx.Done():
			s.Fatalf("settling %q: %v", id, err)
		}
	}
}

func (s *sqlTest) exec(tx *sql.Tx, text string) error { return s.Instance.Exec(s.ctx, tx, text) }

// outside executes a text outside the store's transactions.
func (s *sqlTest) outside(text string) {
	s.Helper()
	if _, err := s.direct.ExecContext(s.ctx, text); err != nil {
		s.Fatalf("%s: %v", text, err)
	}
}

func (s *sqlTest) wantError(err error, targets ...error) {
	s.Helper()
	for _, target := range targets {
		if !errors.Is(err, target) {
			s.Errorf("error %v; want %v", err, target)
		}
	}
}
