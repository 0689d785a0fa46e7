package outbox

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// BenchmarkLatency measures the time from COMMIT until the broker has confirmed the
// message. The relay is idle before. It runs in the process that commits, in another
// process that listens, or in another one that polls.
func BenchmarkLatency(b *testing.B) {
	url := servers.PostgreSQL(b)
	nc, err := natsbroker.Connect(servers.NATS(b))
	if err != nil {
		b.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		b.Fatal(err)
	}
	open := func(b *testing.B, c pgxstore.Config) (*pgxpool.Pool, *pgxstore.Store) {
		pool, err := pgxpool.New(b.Context(), url)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(pool.Close)
		return pool, pgxstore.New(pool, c)
	}
	_, first := open(b, pgxstore.Config{})
	if err := first.Migrate(b.Context()); err != nil {
		b.Fatal(err)
	}
	for _, c := range []struct {
		name          string
		other, listen bool
	}{{"same process", false, false}, {"other process that listens", true, true}, {"other process that polls", true, false}} {
		b.Run(c.name, func(b *testing.B) {
			topic := stream(b, js)
			_, store := open(b, pgxstore.Config{Announce: c.listen})
			backend := store
			if c.other { // another Store has a bell of its own, as in another process
				_, backend = open(b, pgxstore.Config{})
			}
			p, err := natsbroker.NewPublisher(js, natsbroker.PublisherConfig{})
			if err != nil {
				b.Fatal(err)
			}
			confirmed := &confirming{Publisher: p, at: make(chan time.Time, 1)}
			relay, err := outbox.NewRelay(backend, confirmed, outbox.RelayConfig{Listen: c.listen, PollMax: 100 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				b.Fatal(err)
			}
			stop := background(b, relay)
			defer stop()
			box, err := outbox.New(store, outbox.Config{})
			if err != nil {
				b.Fatal(err)
			}
			var took []time.Duration
			for i := range b.N {
				err := store.InTx(b.Context(), func(ctx context.Context, tx pgx.Tx) error {
					return box.Add(ctx, tx, &yekbar.Message{Topic: topic, Payload: fmt.Appendf(nil, "%d", i)})
				})
				if err != nil {
					b.Fatal(err)
				}
				committed := time.Now()
				took = append(took, (<-confirmed.at).Sub(committed))
				time.Sleep(time.Duration(i%20) * time.Millisecond) //nolint:forbidigo // the relay is idle for so long
			}
			slices.Sort(took)
			b.ReportMetric(float64(took[len(took)/2].Microseconds())/1000, "p50-ms")
			b.ReportMetric(float64(took[len(took)*99/100].Microseconds())/1000, "p99-ms")
		})
	}
}

// confirming sends the time at which a message was confirmed.
type confirming struct {
	*natsbroker.Publisher
	at chan time.Time
}

func (c *confirming) Publish(ctx context.Context, ms []*yekbar.Message) error {
	err := c.Publisher.Publish(ctx, ms)
	c.at <- time.Now()
	return err
}

// BenchmarkAdd measures transactions that change one row and add some messages.
func BenchmarkAdd(b *testing.B) {
	server := servers.StartPostgreSQL(b, servers.Options{Fsync: true})
	pool, err := pgxpool.New(b.Context(), server.NewDatabase(b))
	if err != nil {
		b.Fatal(err)
	}
	defer pool.Close()
	store := pgxstore.New(pool, pgxstore.Config{})
	if err := store.Migrate(b.Context()); err != nil {
		b.Fatal(err)
	}
	if _, err := pool.Exec(b.Context(), "CREATE TABLE stock (sku integer PRIMARY KEY, units integer NOT NULL); INSERT INTO stock SELECT i, 0 FROM generate_series(1, 10000) AS i"); err != nil {
		b.Fatal(err)
	}
	box, err := outbox.New(store, outbox.Config{})
	if err != nil {
		b.Fatal(err)
	}
	for _, messages := range []int{0, 1, 10} {
		b.Run(fmt.Sprint(messages, " messages"), func(b *testing.B) {
			consumer, err := yekbar.NewConsumer(fmt.Sprint("inventory-", messages), store, func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
				if _, err := tx.Exec(ctx, "UPDATE stock SET units = units + 1 WHERE sku = $1", 1+len(m.ID)); err != nil {
					return err
				}
				for range messages {
					if err := box.Add(ctx, tx, &yekbar.Message{Topic: "orders", OrderingKey: "k", Payload: m.Payload}); err != nil {
						return err
					}
				}
				return nil
			}, yekbar.Config{})
			if err != nil {
				b.Fatal(err)
			}
			payload := make([]byte, 256)
			run := servers.UniqueName("m")
			b.ResetTimer()
			for i := range b.N {
				if _, err := consumer.Process(b.Context(), &yekbar.Message{ID: fmt.Sprint(run, i), Payload: payload}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
