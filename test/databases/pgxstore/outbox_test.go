package pgxstore_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// must returns a function that returns the result of a call, if that has not failed.
func must[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// post adds n messages to the outbox, and returns their rows. Each has a key of its own, and
// an ID that an array of PostgreSQL must quote.
func (s *shop) post(lanes []outboxtable.Lane, n int) []*outboxtable.Row {
	s.Helper()
	ms := make([]*yekbar.Message, n)
	for i := range ms {
		ms[i] = &yekbar.Message{ID: fmt.Sprintf(`{"\%d', NULL}`, i), Topic: "orders", OrderingKey: fmt.Sprint(i)}
	}
	box, q := must(outbox.New(s.store, outbox.Config{}))(s), whole.Backend(s.store).OutboxQueue()
	if err := s.store.InTx(s.Context(), func(ctx context.Context, tx pgx.Tx) error { return box.Add(ctx, tx, ms...) }); err != nil {
		s.Fatal(err)
	}
	return must(q.Read(s.Context(), must(q.Next(s.Context(), lanes, 0, n))(s).Rows))(s)
}

// A relay's calls have a time limit. So their round trips must not grow with the number of
// rows and keys. Nor may they prepare new statements, each of which is a round trip too.
func TestPgxStoreRelayRoundTrips(t *testing.T) {
	t.Parallel()
	s, counter := countedShop(t)
	ctx, q := t.Context(), whole.Backend(s.store).OutboxQueue()
	lanes := must(q.Lease(ctx, "relay", nil, time.Hour))(t).Lanes
	failAndSend := func(n int) (trips []int64) {
		rows := s.post(lanes, n)
		settle := func(result outboxtable.Settled) int {
			var all []outboxtable.Settled
			for _, result.Row = range rows {
				all = append(all, result)
			}
			return n - must(q.Settle(ctx, all, false))(t)
		}
		for i, step := range []func() (rows int){
			func() int { return settle(outboxtable.Settled{Hold: true, Err: `"refused" \ {}`}) },
			func() int { return len(must(q.Wake(ctx, lanes))(t).Keys) },
			func() int { return len(must(q.Read(ctx, rows))(t)) },
			func() int { return settle(outboxtable.Settled{Sent: true}) },
			func() int {
				must(q.Wake(ctx, lanes))(t)
				return n - s.number("SELECT count(*) FROM yekbar.outbox_keys")
			},
		} {
			// The pool pings a connection that was idle for a second.
			if err := s.pool.Ping(ctx); err != nil {
				t.Fatal(err)
			}
			before := counter.Count()
			if got := step(); got != n {
				t.Fatalf("step %d did %d of %d rows", i, got, n)
			}
			trips = append(trips, counter.Count()-before)
		}
		return trips
	}
	failAndSend(1) // prepares the statements
	few := failAndSend(2)
	// A busy machine can add a ping, but not each time.
	for n := 300; ; n++ {
		many := failAndSend(n)
		if !slices.ContainsFunc([]int{0, 1, 2, 3, 4}, func(i int) bool { return many[i] > few[i] }) && many[2] == 1 && many[3] == 1 {
			break
		}
		if n == 302 {
			t.Fatalf("round trips: %v for %d rows, %v for 2; want no more, and one each to read rows and to settle sent ones", many, n, few)
		}
	}
}

// A relay's calls don't read the rows that are kept or due later, nor the whole backlog.
func TestPgxStoreRelayReadsFewRows(t *testing.T) {
	t.Parallel()
	s := newCountingShop(t)
	s.exec(`INSERT INTO yekbar.outbox_messages (lane, state, due_at, sent_at, key_hash, topic, ordering_key, event_id, event_source, event_type, event_subject, headers)
SELECT i % 64, (ARRAY['waiting', 'scheduled', 'sent'])[i % 3 + 1], now() + interval '1 day', now(), int4send(i), 'orders', i, i, '', '', '', '[]'
FROM generate_series(1, 15000) i;
INSERT INTO yekbar.outbox_keys (key_hash, lane) SELECT int4send(-i), 0 FROM generate_series(1, 1000) i;
ANALYZE`)
	ctx, q := t.Context(), whole.Backend(s.store).OutboxQueue()
	lanes := must(q.Lease(ctx, "relay", nil, time.Hour))(t).Lanes
	for name, call := range map[string]func() error{
		"Wake":  func() error { _, err := q.Wake(ctx, lanes); return err },
		"Clean": func() error { _, _, err := q.Clean(ctx, time.Hour, 1000); return err },
		"Next":  func() error { _, err := q.Next(ctx, lanes, 0, 50); return err },
		"NextComplete": func() error {
			_, err := q.NextComplete(ctx, lanes, 0, 15000, 50)
			return err
		},
	} {
		before := s.rowsRead("outbox_messages")
		for range 8 { // after five calls PostgreSQL may choose one plan for all arguments
			if err := call(); err != nil {
				t.Fatal(err)
			}
		}
		if n := s.rowsRead("outbox_messages") - before; n > 4000 {
			t.Errorf("eight calls of %s read %d rows", name, n)
		}
	}
}

// A relay's connection fails silently before COMMIT, so the server keeps the locks on its
// lanes. The other relay renews its lease all the same, and the first one ends its lost
// transaction.
func TestPgxStoreLeaseOnALostConnection(t *testing.T) {
	servers.Long(t) // COMMIT waits 15 s
	t.Parallel()
	url := servers.PostgreSQL(t)
	p := proxy.Start(t, url)
	s := openShop(t, url, p.URL(), nil)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	a, b := whole.Backend(s.store).OutboxQueue(), whole.Backend(pgxstore.New(s.observer, pgxstore.Config{})).OutboxQueue()
	s.exec("INSERT INTO yekbar.outbox_relays VALUES ('b', now() + interval '1 hour')")
	must(a.Lease(ctx, "a", nil, time.Hour))(t)

	silent, lost := p.Arm(proxy.Fault{On: proxy.Commit, Do: proxy.SilentBefore}), make(chan error)
	go func() { _, err := a.Lease(ctx, "a", nil, time.Hour); lost <- err }()
	if err := silent.Wait(ctx); err != nil {
		t.Fatal(err)
	}
	if got := must(b.Lease(ctx, "b", nil, time.Hour))(t); len(got.Lanes) != outboxtable.Lanes/2 {
		t.Errorf("the other relay has %d lanes, want half", len(got.Lanes))
	}
	wantIs(t, <-lost, yekbar.ErrCommitUnknown)
	if got := must(a.Lease(ctx, "a", nil, time.Hour))(t); len(got.Lanes) != outboxtable.Lanes/2 {
		t.Errorf("the first relay has %d lanes, want half", len(got.Lanes))
	}
}

// While handlers have all connections, the error of other calls says so.
func TestPgxStoreOwnStatementsOnABusyPool(t *testing.T) {
	t.Parallel()
	s := openShop(t, servers.PostgreSQL(t), "", func(c *pgxpool.Config) { c.MaxConns = 1 })
	defer must(s.pool.Acquire(t.Context()))(t).Release()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err := whole.Backend(s.store).AddFailure(ctx, "shop", "m-1", "failed")
	if busy := (*yekbar.BusyError)(nil); !errors.As(err, &busy) || busy.Connections != 1 {
		t.Errorf("error %v, want a BusyError", err)
	}
}
