package sqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// forever is a time after which a call may be repeated that never ends.
const forever = time.Duration(math.MaxInt64)

var someone = yekbar.Actor{Name: "someone", Reason: "because"}

// plan plans effects of the consumer c, all in one transaction.
func plan(t testing.TB, s *sqlstore.Store, ids ...string) {
	t.Helper()
	err := s.InTx(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
		session, err := s.Bind(tx)
		if err != nil {
			return err
		}
		for _, id := range ids {
			got, err := session.(storage.Session).PlanEffect(ctx, &yekbar.HeldMessage{
				Consumer: "c", MessageID: id, State: yekbar.StateParked, Reason: yekbar.ReasonPlanned, Message: yekbar.Message{ID: id},
			}, time.Second)
			if err != nil || !got.Fresh {
				return fmt.Errorf("PlanEffect %q: %+v, %w", id, got, err)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// applyEffect claims a planned effect in a transaction, as a worker does with the
// answer, and calls before before COMMIT.
func applyEffect(ctx context.Context, s *sqlstore.Store, id string, before func()) error {
	claim := yekbar.Claim{Consumer: "c", MessageID: id, FromParked: true, Wait: time.Minute}
	_, err := s.Attempt(ctx, []yekbar.Claim{claim}, func(ctx context.Context, tx *sql.Tx, _ []int) error {
		session, err := s.Bind(tx)
		if err != nil {
			return err
		}
		err = session.(storage.Session).EndEffect(ctx, "c", id)
		before()
		return err
	})
	return err
}

type beginCallFunc func(ctx context.Context, consumer, messageID string, version yekbar.Version, repeat time.Duration) (storage.EffectCalls, bool, error)

// raceCalls lets several processes begin the call of each effect at the same time,
// and returns the effects with more than one call, and those with none.
func raceCalls(t testing.TB, ids []string, processes []beginCallFunc) (repeated, missing int) {
	t.Helper()
	for _, id := range ids {
		var (
			calls atomic.Int32
			wg    sync.WaitGroup
		)
		start := make(chan struct{})
		for _, begin := range processes {
			wg.Go(func() {
				<-start
				for {
					_, begun, err := begin(t.Context(), "c", id, storage.AnyVersion, 0)
					switch {
					case begun:
						calls.Add(1)
						return
					case err == nil:
						return
					case !errors.Is(err, yekbar.ErrTransient) && !errors.Is(err, yekbar.ErrUnavailable) && !errors.Is(err, yekbar.ErrInFlight):
						t.Errorf("begin the call of %q: %v", id, err)
						return
					}
					t.Logf("try again: %v", err)
				}
			})
		}
		close(start)
		wg.Wait()
		switch n := calls.Load(); {
		case n == 0:
			missing++
		case n > 1:
			repeated++
		}
	}
	return repeated, missing
}

// Of several processes that begin the call of an effect at the same time, one makes
// it. The test fails for processes that first look whether there was a call.
func TestSQLStoreOneProcessCalls(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		dsn := d.DSN(t)
		var stores []*sqlstore.Store
		for range 4 {
			stores = append(stores, sqlstore.New(d.Open(t, dsn, true), d.Dialect, sqlstore.Config{}))
		}
		if err := stores[0].Migrate(t.Context()); err != nil {
			t.Fatal(err)
		}
		ids := func(kind string, n int) (ids []string) {
			for i := range n {
				ids = append(ids, fmt.Sprint(kind, i))
			}
			plan(t, stores[0], ids...)
			return ids
		}

		var processes []beginCallFunc
		for _, s := range stores {
			processes = append(processes, whole.Backend(s).BeginCall, whole.Backend(s).BeginCall)
		}
		if repeated, missing := raceCalls(t, ids("m", 25), processes); repeated+missing != 0 {
			t.Errorf("%d effects were called more than once, and %d never", repeated, missing)
		}

		var looked sync.WaitGroup
		looked.Add(len(stores))
		processes = nil
		for _, s := range stores {
			processes = append(processes, func(ctx context.Context, consumer, messageID string, version yekbar.Version, _ time.Duration) (c storage.EffectCalls, begun bool, err error) {
				found, err := whole.Backend(s).FindCalls(ctx, consumer, []string{messageID})
				looked.Done()
				looked.Wait()
				if err != nil || len(found) > 0 {
					return c, false, err
				}
				for !begun && (err == nil || errors.Is(err, yekbar.ErrUnavailable)) {
					c, begun, err = whole.Backend(s).BeginCall(ctx, consumer, messageID, version, forever)
				}
				return c, begun, err
			})
		}
		if repeated, _ := raceCalls(t, ids("looks", 1), processes); repeated == 0 {
			t.Error("processes that look first made one call: this test can't fail")
		}
	})
}

// While one process applies an effect, another one whose lease has ended begins its
// call. It must wait, and must not make the call a second time.
func TestSQLStoreNoCallAfterApplied(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		dsn := d.DSN(t)
		first := sqlstore.New(d.Open(t, dsn, true), d.Dialect, sqlstore.Config{})
		if err := first.Migrate(t.Context()); err != nil {
			t.Fatal(err)
		}
		second := sqlstore.New(d.Open(t, dsn, true), d.Dialect, sqlstore.Config{})
		plan(t, first, "m")
		if _, begun, err := whole.Backend(first).BeginCall(t.Context(), "c", "m", storage.AnyVersion, 0); !begun || err != nil {
			t.Fatalf("the first call: %v, %v", begun, err)
		}
		type result struct {
			begun bool
			err   error
		}
		late := make(chan result, 1)
		err := applyEffect(t.Context(), first, "m", func() {
			go func() {
				_, begun, err := whole.Backend(second).BeginCall(t.Context(), "c", "m", storage.AnyVersion, forever)
				late <- result{begun, err}
			}()
			blocked := drivers.Blocked(d.Dialect, d.Open(t, dsn, false))
			if blocked == nil {
				return // SQLite has one writer, and can't say who waits
			}
			if err := blocked(t.Context(), 1); err != nil {
				t.Error(err)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := <-late; got.begun || !errors.Is(got.err, yekbar.ErrNotHeld) {
			t.Errorf("the late call: begun is %v, error %v; want ErrNotHeld", got.begun, got.err)
		}
		if found, err := whole.Backend(first).FindCalls(t.Context(), "c", []string{"m"}); err != nil || len(found) != 0 {
			t.Errorf("the applied effect still has the calls %+v, %v", found, err)
		}
	})
}

// A consumer's new name keeps the calls of its effects, so that they are not made
// again. A record that a message without a claim has left does no harm.
func TestSQLStoreRenameKeepsCalls(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		o := newOperatorTest(t, d)
		plan(t, o.store, "m-1", "m-2")
		for _, id := range []string{"m-1", "m-2"} {
			if _, begun, err := o.BeginCall(o.Context(), "c", id, storage.AnyVersion, 0); !begun || err != nil {
				t.Fatalf("%s: %v, %v", id, begun, err)
			}
		}
		o.exec("INSERT INTO " + o.table(schema.EffectCalls) + " (consumer_name, message_id) VALUES ('new', 'm-2')")
		if err := o.Register(o.Context(), storage.Registration{Consumer: "new", FormerNames: []string{"c"}}); err != nil {
			t.Fatal(err)
		}
		for _, id := range []string{"m-1", "m-2"} {
			if c, begun, err := o.BeginCall(o.Context(), "new", id, storage.AnyVersion, 0); begun || err != nil || c.Calls != 1 {
				t.Errorf("%s under the new name: %+v, begun is %v, error %v; want the one call", id, c, begun, err)
			}
		}
		if n := o.count("SELECT COUNT(*) FROM " + o.table(schema.EffectCalls) + " WHERE consumer_name = 'c'"); n != 0 {
			t.Errorf("%d records are left under the former name", n)
		}
	})
}

// Messages that were held before the migration from version 3 can be treated as
// effects afterwards.
func TestSQLStoreEffectsAfterMigration(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		o := newOperatorTest(t, d)
		o.park("m-1")
		o.park("m-2")
		if err := whole.SQLOf(o.store).MigrateTo(o.Context(), 3); err != nil {
			t.Fatal(err)
		}
		if err := o.store.Migrate(o.Context()); err != nil {
			t.Fatal(err)
		}
		if err := o.Check(o.Context()); err != nil {
			t.Error(err)
		}
		if n, err := o.AssumeCalled(o.Context(), "c", someone); n != 2 || err != nil {
			t.Errorf("AssumeCalled: %d, %v; want 2", n, err)
		}
		if c, begun, err := o.BeginCall(o.Context(), "c", "m-1", storage.AnyVersion, 0); begun || err != nil || c.Unclear() != 1 {
			t.Errorf("BeginCall: %+v, begun is %v, error %v", c, begun, err)
		}
	})
}
