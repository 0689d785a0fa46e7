package outbox

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// benchRows returns how many rows to publish: YEKBAR_BENCH_ROWS, or 50,000.
func benchRows(b *testing.B) int {
	if text := os.Getenv("YEKBAR_BENCH_ROWS"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil {
			b.Fatal(err)
		}
		return n
	}
	return 50_000
}

// BenchmarkDrain publishes the messages of an outbox in PostgreSQL to JetStream. For
// comparison, the same client publishes the same messages from memory.
//
// The outbox has 100,000 rows of 256 bytes with 10,000 ordering keys. The bare client waits
// for no confirmation in between.
func BenchmarkDrain(b *testing.B) {
	n := benchRows(b)
	server := servers.StartNATS(b, servers.Options{})
	nc, err := natsbroker.Connect(server.URL())
	if err != nil {
		b.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		b.Fatal(err)
	}
	pool, err := pgxpool.New(b.Context(), servers.PostgreSQL(b))
	if err != nil {
		b.Fatal(err)
	}
	defer pool.Close()
	store := pgxstore.New(pool, pgxstore.Config{})
	if err := store.Migrate(b.Context()); err != nil {
		b.Fatal(err)
	}
	payload := make([]byte, 256)
	message := func(topic string, i, keys int) *yekbar.Message {
		m := &yekbar.Message{ID: fmt.Sprint("m-", i), Topic: topic, Payload: payload}
		if keys > 0 {
			m.OrderingKey = fmt.Sprint("key-", i%keys)
		}
		return m
	}
	rate := func(b *testing.B, d time.Duration, n int) { b.ReportMetric(float64(n)/d.Seconds(), "msg/s") }

	b.Run("bare client", func(b *testing.B) {
		for range b.N {
			topic := stream(b, js)
			begin := time.Now()
			var futures []jetstream.PubAckFuture
			for i := range n {
				f, err := js.PublishMsgAsync(&nats.Msg{Subject: topic, Data: payload, Header: nats.Header{"ce-id": {fmt.Sprint(i)}}}, jetstream.WithStallWait(10*time.Second))
				if err != nil {
					b.Fatal(err)
				}
				futures = append(futures, f)
			}
			for _, f := range futures {
				select {
				case <-f.Ok():
				case err := <-f.Err():
					b.Fatal(err)
				}
			}
			rate(b, time.Since(begin), n)
		}
	})
	b.Run("publisher", func(b *testing.B) {
		for range b.N {
			topic := stream(b, js)
			p, err := natsbroker.NewPublisher(js, natsbroker.PublisherConfig{})
			if err != nil {
				b.Fatal(err)
			}
			begin := time.Now()
			for i := 0; i < n; i += 1000 {
				var ms []*yekbar.Message
				for j := range 1000 {
					ms = append(ms, message(topic, i+j, 10_000))
				}
				if err := p.Publish(b.Context(), ms); err != nil {
					b.Fatal(err)
				}
			}
			rate(b, time.Since(begin), n)
		}
	})
	for _, c := range []struct {
		name string
		keys int
		n    int
	}{{"relay, 10,000 keys", 10_000, n}, {"relay, no keys", 0, n}, {"relay, one key", 1, n / 10}} {
		b.Run(c.name, func(b *testing.B) {
			for range b.N {
				topic := stream(b, js)
				fill(b, pool, store, c.n, func(i int) *yekbar.Message { return message(topic, i, c.keys) })
				p, err := natsbroker.NewPublisher(js, natsbroker.PublisherConfig{})
				if err != nil {
					b.Fatal(err)
				}
				relay, err := outbox.NewRelay(store, p, outbox.RelayConfig{Logger: slog.New(slog.DiscardHandler)})
				if err != nil {
					b.Fatal(err)
				}
				begin := time.Now()
				stop := background(b, relay)
				until(b, func() bool {
					var waiting bool
					if err := pool.QueryRow(b.Context(), "SELECT EXISTS (SELECT FROM yekbar.outbox_messages)").Scan(&waiting); err != nil {
						b.Fatal(err)
					}
					return !waiting
				})
				rate(b, time.Since(begin), c.n)
				stop()
			}
		})
	}
}

// stream creates a stream with one subject. It is deleted after the benchmark.
func stream(b *testing.B, js jetstream.JetStream) string {
	name := servers.UniqueName("drain")
	_, err := js.CreateStream(b.Context(), jetstream.StreamConfig{Name: name, Subjects: []string{name}})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := js.DeleteStream(context.WithoutCancel(b.Context()), name); err != nil {
			b.Error(err)
		}
	})
	return name
}

// fill adds n messages, in transactions of a thousand.
func fill(b *testing.B, pool *pgxpool.Pool, store *pgxstore.Store, n int, message func(int) *yekbar.Message) {
	box, err := outbox.New(store, outbox.Config{})
	if err != nil {
		b.Fatal(err)
	}
	for i := 0; i < n; i += 1000 {
		err := pgx.BeginFunc(b.Context(), pool, func(tx pgx.Tx) error {
			var ms []*yekbar.Message
			for j := range min(1000, n-i) {
				ms = append(ms, message(i+j))
			}
			return box.Add(b.Context(), tx, ms...)
		})
		if err != nil {
			b.Fatal(err)
		}
	}
	if _, err := pool.Exec(b.Context(), "VACUUM ANALYZE yekbar.outbox_messages"); err != nil {
		b.Fatal(err)
	}
}

func until(b *testing.B, done func() bool) {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for range 60_000 {
		if done() {
			return
		}
		<-tick.C
	}
	b.Fatal("not within five minutes")
}
