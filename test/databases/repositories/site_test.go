// Package repositories_test tests From and Joining of both stores, on real databases.
package repositories_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

// A querier is a result of either store's From.
type querier struct {
	exec  func(ctx context.Context, text string) error
	scan  func(ctx context.Context, text string, into any) error
	begin func(ctx context.Context) (transaction, error)
}

type transaction struct {
	exec             func(text string) error
	commit, rollback func() error
}

func errorOf[T any](_ T, err error) error { return err }

func ofPgx(q pgxstore.Querier) querier {
	return querier{
		exec: func(ctx context.Context, text string) error { return errorOf(q.Exec(ctx, text)) },
		scan: func(ctx context.Context, text string, into any) error { return q.QueryRow(ctx, text).Scan(into) },
		begin: func(ctx context.Context) (transaction, error) {
			tx, err := q.Begin(ctx)
			return transaction{
				exec:     func(text string) error { return errorOf(tx.Exec(ctx, text)) },
				commit:   func() error { return tx.Commit(ctx) },
				rollback: func() error { return tx.Rollback(ctx) },
			}, err
		},
	}
}

func ofSQL(q sqlstore.Querier) querier {
	return querier{
		exec: func(ctx context.Context, text string) error { return errorOf(q.ExecContext(ctx, text)) },
		scan: func(ctx context.Context, text string, into any) error { return q.QueryRowContext(ctx, text).Scan(into) },
		begin: func(ctx context.Context) (transaction, error) {
			tx, err := q.BeginTx(ctx, nil)
			return transaction{func(text string) error { return errorOf(tx.Exec(text)) }, tx.Commit, tx.Rollback}, err
		},
	}
}

// A site is a store, and a repository over its pool.
type site[Tx any] struct {
	testing.TB
	store   yekbar.Store[Tx]
	from    func(context.Context) querier
	guarded bool
	failed  *sync.Map // names whose first attempt is over
}

func newSite[Tx any](t testing.TB, store yekbar.Store[Tx], guarded bool, from func(context.Context) querier) site[Tx] {
	s := site[Tx]{t, store, from, guarded, new(sync.Map)}
	s.is(whole.SQLOf(store).Migrate(t.Context()), nil)
	s.is(from(t.Context()).exec(t.Context(), "CREATE TABLE bookings (name varchar(200))"), nil)
	return s
}

const bothKinds = "the tests run with and without a guard"

func pgxSite(t testing.TB, guarded bool) (site[pgx.Tx], *pgxpool.Pool) {
	open := pgxpool.New
	if guarded {
		open = pgxstore.Open
	}
	pool := must.Get(open(t.Context(), servers.PostgreSQL(t)))
	t.Cleanup(pool.Close)
	from := func(ctx context.Context) querier { return ofPgx(pgxstore.From(ctx, pool)) }
	return newSite(t, pgxstore.New(pool, pgxstore.Config{AllowUnguarded: bothKinds}), guarded, from), pool
}

func sqlSite(t testing.TB, d drivers.Driver, guarded bool) (site[*sql.Tx], *sql.DB) {
	db := d.Open(t, d.DSN(t), guarded)
	from := func(ctx context.Context) querier { return ofSQL(sqlstore.From(ctx, db)) }
	return newSite(t, sqlstore.New(db, d.Dialect, sqlstore.Config{AllowUnguarded: bothKinds}), guarded, from), db
}

// empty returns the site for a subtest, without bookings.
func (s site[Tx]) empty(t testing.TB) site[Tx] {
	s.TB, s.failed = t, new(sync.Map)
	s.is(s.from(t.Context()).exec(t.Context(), "DELETE FROM bookings"), nil)
	return s
}

func insert(name string) string { return "INSERT INTO bookings VALUES ('" + name + "')" }

// book is the repository's method.
func (s site[Tx]) book(ctx context.Context, name string) error {
	return s.from(ctx).exec(ctx, insert(name))
}

var errFirst = errors.New("the first attempt fails")

// failFirst returns err, or else errFirst in the first call for each name.
func (s site[Tx]) failFirst(name string, err error) error {
	if _, again := s.failed.LoadOrStore(name, true); again || err != nil {
		return err
	}
	return errFirst
}

// bookFlaky fails after its write, the first time.
func (s site[Tx]) bookFlaky(ctx context.Context, name string) error {
	return s.failFirst(name, s.book(ctx, name))
}

// consumer returns a consumer whose handler never touches its transaction. It has a new name.
func (s site[Tx]) consumer(handle func(ctx context.Context, id string) error) *yekbar.Consumer[Tx] {
	return must.Get(yekbar.NewConsumer(newName(), s.store, func(ctx context.Context, _ Tx, m *yekbar.Message) error {
		return handle(ctx, m.ID)
	}, yekbar.Config{}))
}

func newName() string { return strings.ToLower(rand.Text()) }

// deliver processes one batch, and returns all its errors.
func deliver[Tx any](ctx context.Context, c *yekbar.Consumer[Tx], ids ...string) (err error) {
	var ms []*yekbar.Message
	for _, id := range ids {
		ms = append(ms, &yekbar.Message{ID: id})
	}
	for _, r := range c.ProcessBatch(ctx, ms) {
		err = errors.Join(err, r.Err)
	}
	return err
}

// handle calls fn as the handler of a new message.
func (s site[Tx]) handle(fn func(context.Context) error) error {
	return deliver(s.Context(), s.consumer(func(ctx context.Context, _ string) error { return fn(ctx) }), "m")
}

// failsThenWorks delivers the messages three times. The first delivery must fail.
func (s site[Tx]) failsThenWorks(c *yekbar.Consumer[Tx], ids ...string) {
	s.Helper()
	for _, want := range []error{errFirst, nil, nil} {
		s.is(deliver(s.Context(), c, ids...), want)
	}
}

func (s site[Tx]) count(ctx context.Context, name string) (n int) {
	s.Helper()
	s.is(s.from(ctx).scan(ctx, "SELECT count(*) FROM bookings WHERE name = '"+name+"'", &n), nil)
	return n
}

// booked checks how often each name is committed.
func (s site[Tx]) booked(want int, names ...string) {
	s.Helper()
	for _, name := range names {
		if n := s.count(s.Context(), name); n != want {
			s.Errorf("%q is booked %d times, want %d", name, n, want)
		}
	}
}

func (s site[Tx]) is(err, want error) {
	s.Helper()
	if !errors.Is(err, want) {
		s.Errorf("error %v, want %v", err, want)
	}
}

func (s site[Tx]) says(err error, want string) {
	s.Helper()
	if !strings.Contains(fmt.Sprint(err), want) {
		s.Errorf("error %v, want %q", err, want)
	}
}
