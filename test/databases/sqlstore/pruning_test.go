package sqlstore_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/records/prune"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// With this retention, a rest lasts a year and a half.
const longRetention = 45 * 365 * 24 * time.Hour

// replica returns the store of another process.
func (o *operatorTest) replica() *operatorTest {
	other := *o
	other.store = sqlstore.New(o.db, o.dialect, sqlstore.Config{AllowUnguarded: "it runs no handler"})
	other.Backend = whole.Backend(other.store)
	return &other
}

func (o *operatorTest) allowPruningBefore(year int) {
	o.Helper()
	o.exec("UPDATE " + o.table(schema.Consumers) + " SET prunable_watermark = " + o.year(year))
}

// wantRest asks as a worker does each minute.
func (o *operatorTest) wantRest(when string, retention time.Duration, want bool) {
	o.Helper()
	if _, err := o.Watermark(o.Context(), "c", retention); err != nil {
		o.Fatal(err)
	}
	if rests, err := o.PruneRests(o.Context(), "c", retention); err != nil || rests != want {
		o.Errorf("%s, PruneRests returned %t, %v; want %t", when, rests, err, want)
	}
}

func TestPruningRestsInAllProcesses(t *testing.T) {
	t.Parallel()
	drivers.EachWithMySQL(t, func(t *testing.T, d drivers.Driver) {
		o := newOperatorTest(t, d)
		o.wantRest("without a watermark", longRetention, true)
		o.applied("c", "m-1", "m-2", "m-3")
		o.allowPruningBefore(2002)
		o.wantRest("before the first pass", longRetention, false)

		// One process begins the pass, the watermark moves, and another process finishes.
		o.prune(2, 2, true)
		o.allowPruningBefore(2003)
		o.wantRest("during the pass", longRetention, false)
		o.replica().prune(2, 1, false)
		if rests, err := o.PruneRests(t.Context(), "c", longRetention); err != nil || !rests {
			t.Errorf("right after another process has finished the pass, PruneRests returned %t, %v", rests, err)
		}

		o.replica().wantRest("after a restart", longRetention, true)
		o.wantRest("with a shorter retention", longRetention/2, false)
		o.allowPruningBefore(2004)
		o.wantRest("two years after the pass began, and one after it ended", longRetention, false)
		o.prune(2, 0, false)
		o.wantRest("after the second pass", longRetention, true)

		// Prune itself doesn't rest.
		o.applied("c", "m-4")
		o.prune(2, 1, false)

		other := o.replica()
		other.wantRest("in the end", longRetention, true)
		if err := o.db.Close(); err != nil {
			t.Fatal(err)
		}
		if rests, err := other.PruneRests(t.Context(), "c", longRetention); err != nil || !rests {
			t.Errorf("without a database, PruneRests returned %t, %v; a rest must need no statement", rests, err)
		}
	})
}

// Each consumer gets its own watermark from a shared transaction, also beside a locked row.
func TestWatermarksMoveTogether(t *testing.T) {
	t.Parallel()
	drivers.EachWithMySQL(t, func(t *testing.T, d drivers.Driver) {
		const consumers = 40
		o := newOperatorTest(t, d)
		table := o.table(schema.Consumers)
		for i := range consumers + 1 {
			o.exec(fmt.Sprintf("INSERT INTO %s (consumer_name, first_seen, watermark_called_at) VALUES ('c-%d', %s, %[3]s)", table, i, o.year(1980+i)))
		}

		var locked, free sync.WaitGroup
		defer locked.Wait()
		if last := fmt.Sprint("c-", consumers); d.Dialect != sqlstore.SQLite {
			defer o.lock(schema.Consumers, "consumer_name = '"+last+"'")()
			locked.Go(func() { _, _ = o.Watermark(t.Context(), last, time.Hour) }) // it may give up before the lock ends
		}

		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		times := make([]int64, consumers)
		for i := range consumers {
			free.Go(func() {
				retention, want := time.Hour, time.Date(1980+i, 1, 1, 0, 20, 0, 0, time.UTC)
				if i%2 == 1 {
					retention, want = yekbar.KeepForever, time.Time{}
				}
				w, err := o.Watermark(ctx, fmt.Sprint("c-", i), retention)
				if err != nil || !w.Watermark.Equal(want) {
					t.Errorf("the watermark of c-%d is %v, %v; want %v", i, w.Watermark, err, want)
				}
				times[i] = w.Now.UnixMicro()
			})
		}
		free.Wait()

		// A transaction reads the clock once. A busy machine may split the calls into a few groups.
		if n := len(slices.Compact(slices.Sorted(slices.Values(times)))); n > consumers/4 {
			t.Errorf("%d calls made %d transactions, want about one", consumers, n)
		}
		if n := o.count("SELECT COUNT(DISTINCT watermark) FROM " + table + " WHERE published_watermark = watermark AND watermark > first_seen"); n != consumers/2 {
			t.Errorf("the table has %d published watermarks, want %d", n, consumers/2)
		}
	})
}

// A frozen process has locked the rows of many consumers.
func TestLockedWatermarksLeaveThePoolFree(t *testing.T) {
	t.Parallel()
	d := drivers.Named(t, "pgx") // it waits for a lock without a limit
	o := newOperatorTest(t, d)
	pool, _, _ := whole.SQLOf(o.store).Database()
	pool.SetMaxOpenConns(2)

	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	move := func(consumer string) {
		if _, err := o.Watermark(ctx, consumer, time.Hour); err != nil {
			t.Error(err)
		}
	}
	locked := []string{"a", "b", "c", "d", "e"}
	for _, consumer := range locked {
		move(consumer)
	}
	<-time.After(prune.JustNow) // earlier calls would not count as regular ones

	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer o.lock(schema.Consumers, "1 = 1")()
	for _, consumer := range locked {
		waiting.Go(func() { move(consumer) })
	}
	if err := drivers.Blocked(d.Dialect, o.db)(ctx, 1); err != nil {
		t.Fatal(err)
	}
	move("free")
}

func TestConsumersPruneInTurns(t *testing.T) {
	t.Parallel()
	o := newOperatorTest(t, drivers.Named(t, "pgx"))
	pool, _, _ := whole.SQLOf(o.store).Database()
	pool.SetMaxOpenConns(2)

	var consumers sync.WaitGroup
	for i := range 30 {
		consumers.Go(func() {
			if _, _, err := o.Prune(t.Context(), fmt.Sprint("c-", i), 100); err != nil {
				t.Error(err)
			}
		})
	}
	consumers.Wait()
	if n := pool.Stats().WaitCount; n > 0 {
		t.Errorf("pruning has filled the pool: %d calls waited for a connection", n)
	}
}
