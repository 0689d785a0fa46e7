package sqlbroker_test

import (
	"fmt"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// addAcknowledged adds n acknowledged rows to each of two queues.
func addAcknowledged(t testing.TB, d driver, b *sqlbroker.Broker, execute func(string), n int) {
	t.Helper()
	const columns = "queue, ordering_key, key_hash, event_id, event_source, event_type, event_subject, headers, payload"
	for _, queue := range []string{"orders", "other"} {
		publish(t, b, queue, 1000)
		for range n / 1000 {
			execute("INSERT INTO " + d.table() + " (" + columns + ", acknowledged_at) SELECT " + columns + ", enqueued_at FROM " + d.table() +
				" WHERE queue = '" + queue + "' ORDER BY position LIMIT 1000")
		}
	}
	execute("DELETE FROM " + d.table() + " WHERE acknowledged_at IS NULL")
}

// measureClaim returns how long a claim takes in a table with many acknowledged
// rows, and how long reading all rows takes. It takes the shortest of several
// times, because other processes use the machine too.
func measureClaim(t testing.TB, d driver, prepare string) (claim, walk time.Duration) {
	const n = 50_000
	b, db := d.newQueues(t)
	run := func(text string) { execute(t, db, text) }
	addAcknowledged(t, d, b, run, n)
	if prepare != "" {
		run(prepare)
	}
	s := newSource(t, b, sqlbroker.SourceConfig{Queue: "orders", ByKey: true, Keep: time.Hour})
	var ms []*yekbar.Message
	const tries = 10
	for i := range tries {
		ms = append(ms, &yekbar.Message{ID: fmt.Sprint(i), Topic: "orders", OrderingKey: fmt.Sprint(i), Payload: []byte("x")})
	}
	if err := newPublisher(t, b).Publish(t.Context(), ms); err != nil {
		t.Fatal(err)
	}
	claim = shortest(tries, func() { brokersuite.Receive(t, s, 1) })
	walk = shortest(5, func() {
		if n := queryInt(t, db, "SELECT COUNT(*) FROM "+d.table()+" WHERE event_subject <> 'x' AND event_type <> 'x' AND event_source <> 'x'"); n < 100_000 {
			t.Fatalf("%d rows", n)
		}
	})
	return claim, walk
}

func shortest(n int, do func()) time.Duration {
	least := time.Duration(math.MaxInt64)
	for range n {
		start := time.Now()
		do()
		least = min(least, time.Since(start))
	}
	return least
}

// TestClaimAmongAcknowledgedRows has 100,000 acknowledged messages. A claim that
// read them all would take about half the time of a full read, or more; a right one
// takes under a tenth. The test is not parallel: beside a busy one, each of a claim's
// round trips would wait for the processor.
func TestClaimAmongAcknowledgedRows(t *testing.T) {
	servers.Long(t)
	for name, drop := range map[string]string{
		"pgx":     "DROP INDEX yekbar.queue_messages_pending",
		"modernc": "DROP INDEX yekbar_queue_messages_pending",
		"mysql":   "", // because of FORCE INDEX, a claim without the index fails
		"MySQL":   "",
	} {
		t.Run(name, func(t *testing.T) {
			claim, walk := measureClaim(t, firstDriver(name), "")
			if claim > walk/4 {
				t.Errorf("a claim took %v, and reading all rows %v", claim, walk)
			}
			if drop == "" {
				return
			}
			if claim, walk := measureClaim(t, firstDriver(name), drop); claim <= walk/4 {
				t.Errorf("without the index a claim took %v, and reading all rows %v, so this test finds nothing", claim, walk)
			}
		})
	}
}

// BenchmarkReceiveAck does what a worker does: it receives 100 messages and
// acknowledges them at the same time.
func BenchmarkReceiveAck(b *testing.B) {
	for _, name := range []string{"pgx", "mysql", "modernc"} {
		for _, byKey := range []bool{false, true} {
			b.Run(fmt.Sprintf("%s,bykey=%v", name, byKey), func(b *testing.B) {
				q, _ := firstDriver(name).newQueues(b)
				s := newSource(b, q, sqlbroker.SourceConfig{Queue: "orders", ByKey: byKey})
				p := newPublisher(b, q)
				for n := 0; n < b.N; n += 1000 {
					ms := make([]*yekbar.Message, 1000)
					for i := range ms {
						ms[i] = &yekbar.Message{ID: fmt.Sprint(n + i), Topic: "orders", OrderingKey: fmt.Sprint((n + i) % 997), Payload: make([]byte, 200)}
					}
					if err := p.Publish(b.Context(), ms); err != nil {
						b.Fatal(err)
					}
				}
				b.ResetTimer()
				for n := 0; n < b.N; {
					ds, err := s.Receive(b.Context(), 100)
					if err != nil {
						b.Fatal(err)
					}
					n += len(ds)
					acknowledge(b, ds)
				}
				b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "messages/s")
			})
		}
	}
}

func acknowledge(b *testing.B, ds []broker.Delivery) {
	var group sync.WaitGroup
	for _, d := range ds {
		group.Go(func() {
			if err := d.Ack(b.Context()); err != nil {
				b.Error(err)
			}
		})
	}
	group.Wait()
}

// BenchmarkPublish publishes 100 messages with one call.
func BenchmarkPublish(b *testing.B) {
	for _, name := range []string{"pgx", "mysql", "modernc"} {
		b.Run(name, func(b *testing.B) {
			q, _ := firstDriver(name).newQueues(b)
			p := newPublisher(b, q)
			for n := 0; n < b.N; n += 100 {
				ms := make([]*yekbar.Message, 100)
				for i := range ms {
					ms[i] = &yekbar.Message{ID: fmt.Sprint(n + i), Topic: "orders", Payload: make([]byte, 200)}
				}
				if err := p.Publish(b.Context(), ms); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "messages/s")
		})
	}
}
