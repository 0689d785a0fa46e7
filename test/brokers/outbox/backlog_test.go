package outbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A sink is a publisher that confirms all messages at once, except those of a
// poisonous key.
type sink struct {
	poison string

	mu       sync.Mutex
	counts   map[string]int // by key
	sum      int
	refusals int
}

func (s *sink) MaxSize() int                { return 0 }
func (s *sink) Close(context.Context) error { return nil }

func (s *sink) Publish(_ context.Context, ms []*yekbar.Message) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := &broker.PublishError{Failed: map[int]error{}}
	for i, m := range ms {
		if m.OrderingKey == s.poison && s.poison != "" {
			s.refusals++
			err.Failed[i] = errors.New("refused")
			continue
		}
		s.counts[m.OrderingKey]++
		s.sum++
		err.Confirmed = append(err.Confirmed, i)
	}
	if len(err.Failed) > 0 {
		return err
	}
	return nil
}

func (s *sink) total() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sum
}

// backlogRows returns the size of a backlog in tests: YEKBAR_TEST_BACKLOG, or 20,000.
func backlogRows(t *testing.T) int {
	text := os.Getenv("YEKBAR_TEST_BACKLOG")
	if text == "" {
		return 20_000
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// flood adds n rows by SQL, as AddOutbox would. key is an SQL expression over i, which
// counts the rows.
func flood(t testing.TB, db *database, n int, key string) {
	t.Helper()
	err := db.exec(t.Context(), fmt.Sprintf(`INSERT INTO yekbar.outbox_messages
  (lane, state, key_hash, topic, ordering_key, event_id, event_source, event_type, event_subject, headers, payload)
SELECT get_byte(sha256(k::bytea), 0) %% 64, 'waiting', substring(sha256(k::bytea) FOR 16), 'orders', k, gen_random_uuid()::text, '', '', '', '[]', decode(repeat('00', 256), 'hex')
FROM (SELECT %s AS k FROM generate_series(1, %d) AS i) AS s`, key, n))
	if err != nil {
		t.Fatal(err)
	}
	if err := db.exec(t.Context(), "ANALYZE yekbar.outbox_messages"); err != nil {
		t.Fatal(err)
	}
}

func openShop(t testing.TB) (*database, string) {
	t.Helper()
	url := servers.PostgreSQL(t)
	db, err := openPGX(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(db.close)
	if err := db.backend.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	return db, url
}

// run runs a relay until stop is called or the test ends.
func run(t testing.TB, db *database, p broker.Publisher, c outbox.RelayConfig) (stop func()) {
	t.Helper()
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	relay, err := outbox.NewRelay(db.backend, p, c)
	if err != nil {
		t.Fatal(err)
	}
	stop = background(t, relay)
	t.Cleanup(stop)
	return stop
}

// background runs a relay until stop is called.
func background(t testing.TB, relay *outbox.Relay) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- relay.Run(ctx) }()
	return sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("Run: %v", err)
		}
	})
}

// watch waits until done returns true. It returns how long that took, and by how many
// bytes the heap grew at most.
func watch(t testing.TB, longest time.Duration, done func() bool) (took time.Duration, grew uint64) {
	t.Helper()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	before := m.HeapInuse
	begin := time.Now()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !done() {
		if time.Since(begin) > longest {
			t.Fatalf("not done within %v", longest)
		}
		<-tick.C
		runtime.ReadMemStats(&m)
		if m.HeapInuse > before {
			grew = max(grew, m.HeapInuse-before)
		}
	}
	return time.Since(begin), grew
}

// TestBacklogIsReadInPieces checks that a relay keeps a small part of a backlog in
// memory.
func TestBacklogIsReadInPieces(t *testing.T) {
	servers.Long(t)
	db, _ := openShop(t)
	n := backlogRows(t)
	flood(t, db, n, "'key-' || (i % 10000)")
	p := &sink{counts: map[string]int{}}
	stop := run(t, db, p, outbox.RelayConfig{})
	took, grew := watch(t, 10*time.Minute, func() bool { return p.total() >= n })
	stop()
	t.Logf("%d rows in %v (%.0f/s), %d MiB more memory at the most", n, took, float64(n)/took.Seconds(), grew>>20)
	if grew > 64<<20 {
		t.Errorf("the heap grew by %d MiB", grew>>20)
	}
}

// TestPoisonousKeyHoldsUpNoOther has a key whose messages are always refused. Ten of
// eleven rows are of this key, and come before all others.
func TestPoisonousKeyHoldsUpNoOther(t *testing.T) {
	db, _ := openShop(t)
	n := backlogRows(t)
	flood(t, db, n, "'poison'")
	flood(t, db, n/10, "'key-' || (i % 1000)")
	p := &sink{counts: map[string]int{}, poison: "poison"}
	stop := run(t, db, p, outbox.RelayConfig{MaxAttempts: 1000})
	took, grew := watch(t, 5*time.Minute, func() bool { return p.total() >= n/10 })
	t.Logf("%d rows of other keys in %v, behind %d of a poisonous one; %d MiB more memory", n/10, took, n, grew>>20)
	if grew > 64<<20 || p.refusals > 100 {
		t.Errorf("the heap grew by %d MiB; refused were %d", grew>>20, p.refusals)
	}
	// A new message does not wait until the relay has listed all of them again.
	before := p.total()
	if err := db.add(t.Context(), true, &yekbar.Message{Topic: "orders", OrderingKey: "new"}); err != nil {
		t.Fatal(err)
	}
	watch(t, time.Minute, func() bool { return p.total() > before })
	p.mu.Lock()
	p.poison = ""
	p.mu.Unlock()
	took, grew = watch(t, 10*time.Minute, func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.counts["poison"] >= n
	})
	stop()
	t.Logf("the poisonous key's %d rows, healed, in %v; %d MiB more memory", n, took, grew>>20)
}

// blockVacuum keeps a transaction with a snapshot open until end is called.
func blockVacuum(t testing.TB, url string) (end func()) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Exec(t.Context(), "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1"); err != nil {
		t.Fatal(err)
	}
	return func() { _ = conn.Close(context.WithoutCancel(t.Context())) }
}

// TestForeignTransactionLeavesTheRate keeps another transaction open, so that
// PostgreSQL can't remove deleted rows. The relay must not read past them again and
// again.
func TestForeignTransactionLeavesTheRate(t *testing.T) {
	servers.Long(t)
	db, url := openShop(t)
	n := backlogRows(t)
	defer blockVacuum(t, url)()
	flood(t, db, n, "'key-' || (i % 10000)")
	p := &sink{counts: map[string]int{}}
	run(t, db, p, outbox.RelayConfig{})
	first, _ := watch(t, 10*time.Minute, func() bool { return p.total() >= n/2 })
	second, _ := watch(t, 10*time.Minute, func() bool { return p.total() >= n })
	if p.total() > n {
		t.Errorf("%d messages were sent, of %d", p.total(), n)
	}
	t.Logf("the first half took %v, the second, over %d dead rows, %v", first, n/2, second)
	if second > 3*first+5*time.Second {
		t.Errorf("the second half took %v, the first %v", second, first)
	}
	if err := db.add(t.Context(), true, &yekbar.Message{Topic: "orders"}); err != nil {
		t.Fatal(err)
	}
	last, _ := watch(t, time.Minute, func() bool { return p.total() > n })
	t.Logf("one message over %d dead rows took %v", n, last)
}
