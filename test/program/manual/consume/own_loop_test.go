package consume_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func consumeKafka(ctx context.Context, store *pgxstore.Store, client *kgo.Client,
	keepDead func(*yekbar.Message, error) error) error {
	config := yekbar.Config{ID: yekbar.FromJSON("event_id").ID}
	consumer, err := yekbar.NewConsumer("inventory", store, yekbar.JSON(takeStock), config)
	if err != nil {
		return err
	}

	for {
		fetches := client.PollRecords(ctx, 100)
		if err := fetches.Err(); err != nil {
			return err
		}
		for _, r := range fetches.Records() {
			m := &yekbar.Message{Topic: r.Topic, Payload: r.Value}
			_, err := consumer.Process(ctx, m)
			if yekbar.IsPermanent(err) {
				err = keepDead(m, err) // a retry can't help, as with bad JSON
			}
			if err != nil {
				return err // no offset is committed, so the next start reads this record again
			}
		}
		if err := client.CommitUncommittedOffsets(ctx); err != nil {
			slog.Warn("offsets are not committed; duplicates may follow", "error", err)
		}
	}
}

func takeOnce(ctx context.Context, pool *pgxpool.Pool, store *pgxstore.Store,
	m *yekbar.Message, o Order) error {
	return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		result, err := yekbar.ClaimTx(ctx, store, tx, "inventory", m)
		if err != nil {
			return err
		}
		if result.Outcome == yekbar.Duplicate {
			return nil // change nothing
		}
		return takeStock(ctx, tx, m, o)
	})
}

func awaitStandby(ctx context.Context, store *pgxstore.Store, m *yekbar.Message) error {
	id, err := m.Identity()
	if err != nil {
		return err
	}
	standby, _ := yekbar.Find[yekbar.StandbyStore](store)
	return standby.AwaitStandby(ctx, []yekbar.Claim{{Consumer: "inventory", MessageID: id}})
}

func TestOwnLoopOnKafkaSkipsNoFailedRecord(t *testing.T) {
	t.Parallel()
	seeds := kgo.SeedBrokers(strings.Split(strings.TrimPrefix(servers.Kafka(t), "kafka://"), ",")...)
	topic := servers.UniqueName("orders")
	pool, store := newStore(t)

	producer := must.Get(kgo.NewClient(seeds, kgo.DefaultProduceTopic(topic), kgo.UnknownTopicRetries(-1)))
	defer producer.Close()
	admin := kadm.NewClient(producer)
	must.Get(admin.CreateTopic(t.Context(), 1, 1, nil, topic))
	for _, sku := range []string{"tea", "coffee", "tea"} {
		record := kgo.StringRecord(fmt.Sprintf(`{"event_id": %q, "sku": %[1]q, "units": 2}`, sku))
		must.Succeed(t, producer.ProduceSync(t.Context(), record).FirstErr())
	}
	must.Succeed(t, producer.ProduceSync(t.Context(), kgo.StringRecord("no JSON")).FirstErr())

	must.Get(pool.Exec(t.Context(), `CREATE TABLE dead (payload bytea)`))
	keepDead := func(m *yekbar.Message, _ error) error {
		_, err := pool.Exec(t.Context(), `INSERT INTO dead VALUES ($1)`, m.Payload)
		return err
	}

	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	run := func() error {
		client := must.Get(kgo.NewClient(seeds, kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit()))
		defer client.Close()
		return consumeKafka(ctx, store, client, keepDead)
	}
	if err := run(); !strings.Contains(fmt.Sprint(err), `no product "coffee"`) {
		t.Fatalf("the loop ended with %v, want the handler's error", err)
	}

	must.Get(pool.Exec(ctx, `INSERT INTO stock VALUES ('coffee', 50)`))
	running.Go(func() {
		if err := run(); ctx.Err() == nil {
			t.Errorf("the loop ended with %v", err)
		}
	})
	await.True(t, 2*time.Minute, "all offsets are committed", func() bool {
		offsets, err := admin.FetchOffsets(ctx, topic)
		return err == nil && offsets[topic][0].At == 4
	})
	wantNumber(t, pool, `SELECT count(DISTINCT payload) FROM dead`, 1)
	wantNumber(t, pool, teaUnits, 98)
	wantNumber(t, pool, coffeeUnits, 48)
}

func TestOwnLoop(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/consume/own-loop.md")
	shop := manual.NewShop(t, page)
	consumer := must.Get(yekbar.NewConsumer("inventory", shop.Store, yekbar.JSON(takeStock), yekbar.Config{}))

	wantOutcome(t, consumer, message("order-1", twoTeas), yekbar.Applied)
	wantPermanent(t, consumer, message("order-2", "no JSON"))
	page.Run("yekbar prune")
	wantOutcome(t, consumer, message("order-1", twoTeas), yekbar.Duplicate)
}

func TestOwnTransaction(t *testing.T) {
	t.Parallel()
	pool, store := newStore(t)
	m := message("order-1", twoTeas)

	if takeOnce(t.Context(), pool, store, m, Order{SKU: "coffee"}) == nil {
		t.Fatal("an order for an unknown product has succeeded")
	}
	for range 2 {
		must.Succeed(t, takeOnce(t.Context(), pool, store, m, Order{SKU: "tea", Units: 2}))
		must.Succeed(t, awaitStandby(t.Context(), store, m))
	}
	wantNumber(t, pool, teaUnits, 98)
}
