package pgxstore_test

import (
	"context"
	"net"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/trips"
)

// A workload is a way to handle messages, with its limits.
type workload struct {
	name  string
	open  func(name string) (*yekbar.Consumer[pgx.Tx], error)
	batch int
	trips int64 // round trips to the database for each batch

	// allocations is the limit for each message. One more for each message exceeds it. It
	// leaves room for a few by other goroutines, because the count is that of the whole process.
	allocations float64
}

func workloads(t testing.TB, s *shop) []workload {
	t.Helper()
	const take = "UPDATE stock SET units = units - 1 WHERE sku = $1"
	ordinary := func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message) error {
		_, err := tx.Exec(ctx, take, "tea")
		return err
	}
	queued := func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message) error {
		return pgxstore.Queue(ctx, tx, yekbar.Statement{SQL: take, Args: []any{"tea"}})
	}
	box, err := outbox.New(s.store, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	sending := func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message) error {
		return box.Add(ctx, tx, &yekbar.Message{ID: "1", Topic: "orders"}, &yekbar.Message{ID: "2", Topic: "orders"})
	}
	planning := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
		return planCharge(ctx, s.store, tx, m.ID, false)
	}
	single := func(context.Context, *yekbar.Message) ([]yekbar.Statement, error) {
		return []yekbar.Statement{{SQL: take, Args: []any{"tea"}, MinRows: 1}}, nil
	}
	return []workload{
		{"one statement executed", func(name string) (*yekbar.Consumer[pgx.Tx], error) {
			return yekbar.NewConsumer(name, s.store, ordinary, yekbar.Config{})
		}, 1, 3, 77},
		{"one statement queued", func(name string) (*yekbar.Consumer[pgx.Tx], error) {
			return yekbar.NewConsumer(name, s.store, queued, yekbar.Config{})
		}, 1, 2, 84},
		{"messages for the outbox", func(name string) (*yekbar.Consumer[pgx.Tx], error) {
			return yekbar.NewConsumer(name, s.store, sending, yekbar.Config{})
		}, 1, 2, 180},
		{"an effect planned", func(name string) (*yekbar.Consumer[pgx.Tx], error) {
			return yekbar.NewConsumer(name, s.store, planning, yekbar.Config{})
		}, 1, 3, 126},
		{"a StatementHandler", func(name string) (*yekbar.Consumer[pgx.Tx], error) {
			return yekbar.NewStatementConsumer(name, s.store, single, yekbar.Config{})
		}, 1, 1, 78},
		{"a batch of a hundred", func(name string) (*yekbar.Consumer[pgx.Tx], error) {
			return yekbar.NewConsumer(name, s.store, queued, yekbar.Config{})
		}, 100, 2, 23.5},
	}
}

// messages returns a function that returns n new messages.
func messages() func(n int) []*yekbar.Message {
	id := 1000 // strconv.Itoa allocates nothing for small numbers, which would make the first messages cheaper
	return func(n int) []*yekbar.Message {
		ms := make([]*yekbar.Message, n)
		for i := range ms {
			id++
			ms[i] = &yekbar.Message{ID: "m-" + strconv.Itoa(id), Subject: "tea"} // without Links, a subject must cost nothing
		}
		return ms
	}
}

// countedShop opens a shop whose store has one connection. The counter counts its
// round trips.
func countedShop(t testing.TB) (*shop, *trips.Counter) {
	t.Helper()
	counter := &trips.Counter{}
	s := openShop(t, servers.PostgreSQL(t), "", func(c *pgxpool.Config) {
		c.MaxConns = 1
		dial := c.ConnConfig.DialFunc
		c.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return counter.Conn(conn), nil
		}
	})
	return s, counter
}

// Round trips to the database are most of what a message costs. Links add none.
func TestPgxStoreRoundTrips(t *testing.T) {
	t.Parallel()
	for _, links := range []bool{false, true} {
		t.Run("links "+strconv.FormatBool(links), func(t *testing.T) {
			s, counter := countedShop(t)
			s.store = pgxstore.New(s.pool, pgxstore.Config{Links: links})
			checkRoundTrips(t, s, counter)
		})
	}
}

func checkRoundTrips(t *testing.T, s *shop, counter *trips.Counter) {
	next := messages()
	for _, c := range workloads(t, s) {
		consumer, err := c.open(c.name)
		if err != nil {
			t.Fatal(err)
		}
		process := func(ms []*yekbar.Message, want yekbar.Outcome) int64 {
			before := counter.Count()
			for _, r := range consumer.ProcessBatch(t.Context(), ms) {
				if r.Err != nil || r.Outcome != want {
					t.Fatalf("%s: %v, %v", c.name, r.Outcome, r.Err)
				}
			}
			return counter.Count() - before
		}
		process(next(c.batch), yekbar.Applied) // checks the tables, prepares statements
		ms := next(c.batch)

		// Once a second, a transaction reads the catalog again.
		got := min(process(next(c.batch), yekbar.Applied), process(next(c.batch), yekbar.Applied), process(ms, yekbar.Applied))
		if got != c.trips {
			t.Errorf("%s takes %d round trips, want %d", c.name, got, c.trips)
		}
		if c.batch > 1 {
			continue
		}
		for range 10 {
			process(ms, yekbar.Duplicate)
		}
		if got := process(ms, yekbar.Duplicate); got != 1 {
			t.Errorf("%s: a duplicate after many duplicates takes %d round trips, want 1", c.name, got)
		}
	}
}

// The number of allocations stays below the limits.
func TestPgxStoreAllocations(t *testing.T) {
	if testrun.Race() {
		t.Skip("the race detector changes the number of allocations")
	}
	s, next := newShop(t), messages()
	for _, w := range workloads(t, s) {
		w.checkAllocations(t, w.start(t, next))
	}
}

// BenchmarkProcess also fails if a message takes more allocations than its limit.
func BenchmarkProcess(b *testing.B) {
	s, next := newShop(b), messages()
	for _, w := range workloads(b, s) {
		b.Run(w.name, func(b *testing.B) {
			process := w.start(b, next)
			allocations := w.checkAllocations(b, process)
			for b.Loop() {
				process()
			}
			b.ReportMetric(allocations, "allocations/message")
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*w.batch), "µs/message")
		})
	}
}

// start returns a function that processes a batch of new messages. It processes
// one itself, which checks the tables and prepares the statements.
func (w workload) start(t testing.TB, next func(n int) []*yekbar.Message) (process func()) {
	t.Helper()
	consumer, err := w.open(w.name)
	if err != nil {
		t.Fatal(err)
	}
	process = func() {
		for _, r := range consumer.ProcessBatch(t.Context(), next(w.batch)) {
			if r.Err != nil {
				t.Fatal(r.Err)
			}
		}
	}
	process()
	return process
}

func (w workload) checkAllocations(t testing.TB, process func()) float64 {
	t.Helper()
	n := testing.AllocsPerRun(max(200/w.batch, 10), process) / float64(w.batch)
	if n > w.allocations {
		t.Errorf("%s: a message takes %g allocations, more than the limit of %g", w.name, n, w.allocations)
	}
	return n
}
