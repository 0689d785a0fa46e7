package sqlstore_test

import (
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// An operatorTest is a store for the tests of everything but handlers, with a
// direct way into its database.
type operatorTest struct {
	testing.TB
	storage.Backend
	store   *sqlstore.Store
	db      *sql.DB
	dialect sqlstore.Dialect
}

func newOperatorTest(t testing.TB, d drivers.Driver) *operatorTest {
	t.Helper()
	dsn := d.DSN(t)
	s := sqlstore.New(d.Open(t, dsn, true), d.Dialect, sqlstore.Config{})
	if err := s.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	return &operatorTest{t, whole.Backend(s), s, d.Open(t, dsn, false), d.Dialect}
}

func (o *operatorTest) table(name string) string {
	return schema.Names{}.Table(o.dialect, name)
}

func (o *operatorTest) exec(text string) {
	o.Helper()
	if _, err := o.db.ExecContext(o.Context(), text); err != nil {
		o.Fatalf("%s: %v", text, err)
	}
}

func (o *operatorTest) count(text string) (n int) {
	o.Helper()
	if err := o.db.QueryRowContext(o.Context(), text).Scan(&n); err != nil {
		o.Fatalf("%s: %v", text, err)
	}
	return n
}

// year returns the beginning of a year, in SQL and in the form of the tables.
func (o *operatorTest) year(n int) string {
	text := map[sqlstore.Dialect]string{
		sqlstore.PostgreSQL: "%d-01-01 00:00:00+00", sqlstore.MariaDB: "%d-01-01 00:00:00", sqlstore.SQLite: "%d-01-01T00:00:00.000Z",
	}[o.dialect]
	return fmt.Sprintf("'"+text+"'", n)
}

// applied inserts claims that were applied in 2001.
func (o *operatorTest) applied(consumer string, ids ...string) {
	o.Helper()
	for _, id := range ids {
		o.exec(fmt.Sprintf("INSERT INTO %s (consumer_name, message_id, state, processed_at) VALUES ('%s', '%s', 'applied', %s)", o.table(schema.ProcessedMessages), consumer, id, o.year(2001)))
	}
}

func (o *operatorTest) park(id string) {
	o.Helper()
	h := &yekbar.HeldMessage{Consumer: "c", MessageID: id, State: yekbar.StateParked, Reason: yekbar.ReasonDelayed, Message: yekbar.Message{ID: id}}
	if held, err := o.Hold(o.Context(), h, storage.AnyVersion); err != nil || !held {
		o.Fatalf("Hold: %v, %v", held, err)
	}
}

// lock locks rows until release, as another process would do.
func (o *operatorTest) lock(table, condition string) (release func()) {
	o.Helper()
	tx, err := o.db.BeginTx(o.Context(), nil)
	if err != nil {
		o.Fatal(err)
	}
	rows, err := tx.QueryContext(o.Context(), "SELECT consumer_name FROM "+o.table(table)+" WHERE "+condition+" FOR UPDATE")
	if err != nil {
		o.Fatal(err)
	}
	n := 0
	for rows.Next() {
		n++
	}
	if err := errors.Join(rows.Err(), rows.Close()); err != nil || n == 0 { //nolint:sqlclosecheck // its error counts
		o.Fatalf("%d rows locked: %v", n, err)
	}
	return func() {
		if err := tx.Rollback(); err != nil {
			o.Error(err)
		}
	}
}

// withRowLocks runs a test over the drivers of databases that lock rows.
func withRowLocks(t *testing.T, run func(o *operatorTest)) {
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		if d.Dialect == sqlstore.SQLite {
			t.Skip("SQLite has one writer and no locks of rows")
		}
		run(newOperatorTest(t, d))
	})
}

// TakeDue leaves a message that another process has locked, and takes the
// others at once.
func TestSQLStoreTakeDueSkipsLocked(t *testing.T) {
	t.Parallel()
	withRowLocks(t, func(o *operatorTest) {
		for _, id := range []string{"m-1", "m-2", "m-3"} {
			o.park(id)
		}
		release := o.lock(schema.HeldMessages, "consumer_name = 'c' AND message_id = 'm-1'")
		begun := time.Now()
		hs, err := o.TakeDue(o.Context(), "c", 10, time.Hour)
		if took := time.Since(begun); err != nil || len(hs) != 2 || hs[0].MessageID != "m-2" || hs[1].MessageID != "m-3" || took > 10*time.Second {
			o.Errorf("TakeDue beside a locked message, after %v: %+v, %v; want the other two", took, hs, err)
		}
		release()
		if hs, err := o.TakeDue(o.Context(), "c", 10, time.Hour); err != nil || len(hs) != 1 || hs[0].MessageID != "m-1" {
			o.Errorf("TakeDue afterwards: %+v, %v; want the first", hs, err)
		}
	})
}

// aged registers the consumer c, whose claims from before 2002 may be pruned.
func (o *operatorTest) aged() {
	o.Helper()
	if _, err := o.Watermark(o.Context(), "c", time.Hour); err != nil {
		o.Fatal(err)
	}
	o.exec("UPDATE " + o.table(schema.Consumers) + " SET prunable_watermark = " + o.year(2002))
}

func (o *operatorTest) prune(limit, wantDeleted int, wantMore bool) {
	o.Helper()
	if n, more, err := o.Prune(o.Context(), "c", limit); err != nil || n != wantDeleted || more != wantMore {
		o.Errorf("Prune(%d): %d, more: %v, %v; want %d, %v", limit, n, more, err, wantDeleted, wantMore)
	}
}

// If another process prunes the consumer, Prune returns at once. It leaves
// locked claims for the next time.
func TestSQLStorePruneSkipsLocked(t *testing.T) {
	t.Parallel()
	withRowLocks(t, func(o *operatorTest) {
		o.aged()
		o.applied("c", "m-1", "m-2", "m-3")
		release := o.lock(schema.Consumers, "consumer_name = 'c'")
		o.prune(10, 0, false)
		release()
		release = o.lock(schema.ProcessedMessages, "consumer_name = 'c' AND message_id = 'm-2'")
		o.prune(10, 2, false)
		release()
		o.prune(10, 1, false)
	})
}

// A call of Prune reads a limited number of claims. The next call goes on
// behind them, in any process.
func TestSQLStorePruneGoesOn(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		o := newOperatorTest(t, d)
		o.aged()
		var young []string
		for i := range 25 {
			young = append(young, fmt.Sprintf("a-%02d", i))
		}
		o.applied("c", young...)
		o.exec("UPDATE " + o.table(schema.ProcessedMessages) + " SET processed_at = " + o.year(2003))
		o.applied("c", "z-1", "z-2")
		o.prune(1, 0, true) // a-00 to a-09
		o.prune(1, 0, true)
		o.prune(1, 1, true) // behind a-19: z-1 is found before z-2
		o.prune(1, 1, true)
		o.prune(1, 0, false)
		o.prune(1, 0, true) // and from the beginning
		if n := o.count("SELECT COUNT(*) FROM " + o.table(schema.ProcessedMessages)); n != len(young) {
			o.Errorf("%d claims are left, want %d", n, len(young))
		}
	})
}

// If Register was interrupted while it moved the claims of a former name, the
// next call moves the rest.
func TestSQLStoreRegisterGoesOn(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		o := newOperatorTest(t, d)
		register := func(consumer string, former ...string) {
			o.Helper()
			if err := o.Register(o.Context(), storage.Registration{Consumer: consumer, FormerNames: former}); err != nil {
				o.Fatal(err)
			}
		}
		register("two", "one")
		o.applied("one", "m-1") // not moved yet
		register("three", "two")
		o.applied("one", "m-2") // as if this call had been interrupted too
		register("three")
		for _, id := range []string{"m-1", "m-2"} {
			if _, err := o.Claim(o.Context(), "three", id); err != nil {
				o.Error(err)
			}
		}
		if n := o.count("SELECT COUNT(*) FROM " + o.table(schema.ProcessedMessages) + " WHERE consumer_name <> 'three'"); n != 0 {
			o.Errorf("%d claims are left under former names", n)
		}
	})
}

// An operator's change is made only if its entry in the audit log is written.
func TestSQLStoreAuditOrNothing(t *testing.T) {
	t.Parallel()
	by := yekbar.Actor{Name: "someone", Reason: "because"}
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		o := newOperatorTest(t, d)
		ctx := o.Context()
		o.park("m-1")
		o.exec("DROP TABLE " + o.table(schema.AuditLog))
		for name, act := range map[string]func() error{
			"MakeDue": func() error { return o.store.MakeDue(ctx, "c", "m-1", by) },
			"Discard": func() error { return o.store.Discard(ctx, "c", "m-1", by) },
			"Forget":  func() error { return o.Forget(ctx, "c", "m-1", by) },
			"pause":   func() error { return o.SetPaused(ctx, "c", true, by) },
			"confirm": func() error { return o.ConfirmSubscription(ctx, "c", "s", by) },
		} {
			if err := act(); !errors.Is(err, yekbar.ErrSchema) {
				o.Errorf("%s without an audit log: %v", name, err)
			}
		}
		if c, err := o.Claim(ctx, "c", "m-1"); err != nil || c.State != yekbar.StateParked {
			o.Errorf("the claim: %+v, %v", c, err)
		}
		if all, err := o.Consumers(ctx); err != nil || slices.ContainsFunc(all, func(c yekbar.ConsumerStatus) bool { return c.Paused || c.Parked != 1 }) {
			o.Errorf("the consumers: %+v, %v", all, err)
		}
	})
}

// While a caller goes through a list, it can change each message, even if the
// pool has one connection.
func TestSQLStoreActsWhileItLists(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		db := d.Open(t, d.DSN(t), true)
		db.SetMaxOpenConns(1)
		s := sqlstore.New(db, d.Dialect, sqlstore.Config{})
		if err := s.Migrate(t.Context()); err != nil {
			t.Fatal(err)
		}
		o := &operatorTest{t, whole.Backend(s), s, db, d.Dialect}
		const many = 45 // more than two pages
		for i := range many {
			o.park(fmt.Sprintf("m-%02d", i))
		}
		n := 0
		for h, err := range s.Held(t.Context(), yekbar.HeldFilter{Consumer: "c"}) {
			if err != nil {
				t.Fatal(err)
			}
			if err := s.Discard(t.Context(), "c", h.MessageID, yekbar.Actor{Name: "someone", Reason: "because"}); err != nil {
				t.Fatal(err)
			}
			n++
		}
		if left := o.count("SELECT COUNT(*) FROM " + o.table(schema.HeldMessages)); n != many || left != 0 {
			t.Errorf("%d of %d were listed and discarded, %d are left", n, many, left)
		}
	})
}
