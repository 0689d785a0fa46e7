package worker_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// runWorker runs a worker whose handler does nothing, until stop is called.
func runWorker(t testing.TB, s *sqlstore.Store, name string, from broker.Source, c worker.Config) (w *worker.Worker, stop func()) {
	consumer, err := yekbar.NewConsumer(name, s, func(context.Context, *sql.Tx, *yekbar.Message) error { return nil }, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	c.Logger = slog.New(slog.DiscardHandler)
	if w, err = worker.New(from, consumer, c); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- w.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return w, stop
}

func sourceOf(t testing.TB, n int) broker.Source {
	b := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
	ms := make([]*yekbar.Message, n)
	for i := range ms {
		ms[i] = &yekbar.Message{ID: fmt.Sprint("m-", i), Topic: "orders"}
	}
	if err := b.Publisher().Publish(t.Context(), ms); err != nil {
		t.Fatal(err)
	}
	return b.Source("orders")
}

func operatorOf(t testing.TB, s *sqlstore.Store) *operate.Operator {
	o, err := operate.New(s)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// While somebody has locked worker_minutes, a write gives the only connection back by itself.
func TestALockedTableOfMinutesKeepsNoConnection(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	drivers.These(t, []string{"pgx", "pq", "mysql", "MySQL"}, func(t *testing.T, d drivers.Driver) {
		dsn := d.DSN(t)
		db := d.Open(t, dsn, true)
		db.SetMaxOpenConns(1)
		s := sqlstore.New(db, d.Dialect, sqlstore.Config{})
		if err := s.Migrate(t.Context()); err != nil {
			t.Fatal(err)
		}
		locker, err := d.Open(t, dsn, false).BeginTx(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = locker.Rollback() }() // the end of the test ends it too
		_, dialect, names := whole.SQLOf(s).Database()
		lock := "LOCK TABLE " + names.Table(dialect, schema.WorkerMinutes)
		if d.Dialect == sqlstore.MariaDB {
			lock += " WRITE"
		}
		if _, err := locker.ExecContext(t.Context(), lock); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		saveErr := whole.Backend(s).SaveMinutes(ctx, rowsOfAWrite(time.Now(), 0))
		_, pruneErr := whole.Backend(s).PruneMinutes(ctx, time.Now())
		if saveErr == nil || pruneErr == nil || ctx.Err() != nil {
			t.Errorf("got %v and %v, and the caller's context has %v; want two errors before it ends", saveErr, pruneErr, ctx.Err())
		}
		if _, err := whole.Backend(s).MinuteClock(ctx); err != nil {
			t.Errorf("the connection is not usable afterwards: %v", err)
		}
	})
}

// rowsOfAWrite returns the narrow and the wide row of one of 50 workers, of ten consumers.
func rowsOfAWrite(at time.Time, n int) (rows []storage.WorkerMinute) {
	for _, width := range []time.Duration{minutes.Narrow, minutes.Wide} {
		rows = append(rows, storage.WorkerMinute{
			Width: width, Minute: at.Truncate(width), Consumer: fmt.Sprint("consumer-", n%10), Worker: fmt.Sprintf("%012d", n),
			Kind: minutes.Worker, Release: "v1.42.0", Host: "shop-7d9c5b6f4-x2x9z", State: minutes.Running, Topics: []string{"orders.placed", "orders.paid"},
			StartedAt: at.Add(-minutes.Keep), StateAt: at.Add(-minutes.Keep), SeenAt: at, Applied: 700, Duplicates: 7, HasLag: true,
		})
	}
	return rows
}

func eachDatabase(b *testing.B, run func(*testing.B, *sqlstore.Store, *sql.DB)) {
	for _, name := range []string{"pgx", "mysql", "MySQL", "modernc"} {
		b.Run(name, func(b *testing.B) {
			s, db := drivers.Named(b, name).Store(b, sqlstore.Config{})
			db.SetMaxIdleConns(20)
			run(b, s, db)
		})
	}
}

// BenchmarkMinutesWrite measures one write of a worker, and its share of the time between two.
// That is the most that it can cost: if the worker has one connection, and stands still meanwhile.
// The time includes two waits for other writers, which need no connection.
//
// The aim is under 1 %. BenchmarkMinutesForAMessage in package worker measures the cost for
// each message.
func BenchmarkMinutesWrite(b *testing.B) {
	eachDatabase(b, func(b *testing.B, s *sqlstore.Store, _ *sql.DB) {
		for b.Loop() {
			now, err := whole.Backend(s).MinuteClock(b.Context())
			if err = errors.Join(err, whole.Backend(s).SaveMinutes(b.Context(), rowsOfAWrite(now, 0))); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(100*b.Elapsed().Seconds()/float64(b.N)/minutes.Every.Seconds(), "%-of-15s")
	})
}

// BenchmarkMinutesThroughput lets workers with and without figures take turns, for the time
// between two writes each. Run it with -benchtime 4x or another even number.
//
// Noise can hide a cost of 1 % here, so BenchmarkMinutesWrite times the write alone.
func BenchmarkMinutesThroughput(b *testing.B) {
	eachDatabase(b, func(b *testing.B, s *sqlstore.Store, _ *sql.DB) {
		const backlog = 500_000
		applied, runs := map[bool]float64{}, 0
		for first := true; b.Loop(); first = !first { // the table grows, so neither is always the first
			for _, off := range []bool{first, !first} {
				runs++
				w, stop := runWorker(b, s, fmt.Sprint("stock-", runs), sourceOf(b, backlog), worker.Config{NoMinutes: off})
				<-time.After(minutes.Every)
				n := w.Stats().Applied
				stop()
				if n == backlog {
					b.Fatal("the worker has run out of messages; raise the backlog")
				}
				applied[off] += float64(n) / minutes.Every.Seconds()
			}
		}
		b.ReportMetric(applied[false]/float64(b.N), "with/s")
		b.ReportMetric(applied[true]/float64(b.N), "without/s")
		b.ReportMetric(100*(1-applied[false]/applied[true]), "%-cost")
	})
}

// BenchmarkMinutesActivity reads the figures of 50 workers that have run for 48 hours.
func BenchmarkMinutesActivity(b *testing.B) {
	eachDatabase(b, func(b *testing.B, s *sqlstore.Store, _ *sql.DB) {
		now := time.Now()
		for age := minutes.Keep; age >= 0; age -= minutes.Narrow {
			var rows []storage.WorkerMinute
			for n := range 50 {
				both := rowsOfAWrite(now.Add(-age), n)
				if rows = append(rows, both[0]); age%minutes.Wide == 0 {
					rows = append(rows, both[1])
				}
			}
			if err := whole.Backend(s).SaveMinutes(b.Context(), rows); err != nil {
				b.Fatal(err)
			}
		}
		o := operatorOf(b, s)
		for _, hours := range []int{1, 3, 24, 48} {
			b.Run(fmt.Sprint(hours, "h"), func(b *testing.B) {
				for b.Loop() {
					if a, err := o.Activity(b.Context(), time.Duration(hours)*time.Hour); err != nil || len(a.Consumers) != 10 {
						b.Fatal(a, err)
					}
				}
			})
		}
	})
}
