package outbox

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// BenchmarkDrainKafka publishes the messages of an outbox in PostgreSQL to Kafka. For
// comparison, the same client produces the same messages from memory, with the same
// acks.
func BenchmarkDrainKafka(b *testing.B) {
	n := benchRows(b)
	server := servers.Kafka(b)
	brokers := []string{strings.TrimPrefix(server, "kafka://")}
	pool, err := pgxpool.New(b.Context(), servers.PostgreSQL(b))
	if err != nil {
		b.Fatal(err)
	}
	defer pool.Close()
	store := pgxstore.New(pool, pgxstore.Config{})
	if err := store.Migrate(b.Context()); err != nil {
		b.Fatal(err)
	}
	topic := func(b *testing.B) string {
		name := servers.UniqueName("drain")
		if err := kafkabroker.EnsureTopics(b.Context(), kafkabroker.TopicConfig{Brokers: brokers, Topics: []string{name}, Partitions: 4}); err != nil {
			b.Fatal(err)
		}
		return name
	}
	payload := make([]byte, 256)
	rate := func(b *testing.B, d time.Duration) { b.ReportMetric(float64(n)/d.Seconds(), "msg/s") }

	b.Run("bare client", func(b *testing.B) {
		client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.RequiredAcks(kgo.AllISRAcks()))
		if err != nil {
			b.Fatal(err)
		}
		defer client.Close()
		for range b.N {
			name := topic(b)
			begin := time.Now()
			var sent sync.WaitGroup
			for i := range n {
				sent.Add(1)
				client.Produce(b.Context(), &kgo.Record{
					Topic: name, Key: fmt.Append(nil, "key-", i%10_000), Value: payload, Headers: []kgo.RecordHeader{{Key: "ce_id", Value: fmt.Append(nil, i)}},
				}, func(_ *kgo.Record, err error) {
					if err != nil {
						b.Error(err)
					}
					sent.Done()
				})
			}
			sent.Wait()
			rate(b, time.Since(begin))
		}
	})
	for _, keys := range []int{10_000, 0} {
		b.Run(fmt.Sprintf("relay, %d keys", keys), func(b *testing.B) {
			p, err := kafkabroker.OpenPublisher(b.Context(), server)
			if err != nil {
				b.Fatal(err)
			}
			defer func() { _ = p.Close(b.Context()) }()
			for range b.N {
				name := topic(b)
				fill(b, pool, store, n, func(i int) *yekbar.Message {
					m := &yekbar.Message{ID: fmt.Sprint("m-", i), Topic: name, Payload: payload}
					if keys > 0 {
						m.OrderingKey = fmt.Sprint("key-", i%keys)
					}
					return m
				})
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
				rate(b, time.Since(begin))
				stop()
			}
		})
	}
}
