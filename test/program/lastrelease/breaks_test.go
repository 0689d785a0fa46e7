package lastrelease

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// This file has the programs that a release broke although the tests of the release before it passed.

// Some of these programs have a test in another package, beside the tools that it needs.
func TestEarlierBreaksStayRepaired(t *testing.T) {
	servers.Long(t)
	for program, id := range map[string]testID{
		"a handler reads over a second pool":       {"test/databases/repositories", "TestAReadOverASecondPool"},
		"a stream keeps five values of a subject":  {"test/brokers/nats", "TestAStreamKeepsSomeValuesOfEachSubject/five_values"},
		"IDs in Latin-1 are converted, as advised": {".", "ExampleFromJSON_latin1"},
		"a Kafka group is deleted to read again":   {"test/brokers/kafka", "TestAdviceAfterAWipe/the_group_is_deleted_in_order_to_read_the_topic_again"},
	} {
		t.Run(program, func(t *testing.T) {
			o := goTest(t, top, nil, "-run", "^"+strings.ReplaceAll(id.name, "/", "$/^")+"$", "./"+id.folder)
			for _, problem := range o.problems(nil) {
				t.Error(problem)
			}

			switch {
			case slices.Contains(o.skipped, id) && !servers.Required():
				t.Skipf("NOT TESTED: %s was skipped", id)
			case !slices.Contains(o.passed, id) && !t.Failed():
				t.Errorf("%s didn't run; if it has moved, correct this list", id)
			}
		})
	}
}

func TestAConsumerBesideAnIdleEffectRunsFourHandlers(t *testing.T) {
	servers.Long(t)
	ctx := t.Context()

	config := must.Get(pgxpool.ParseConfig(servers.PostgreSQL(t)))
	config.MaxConns = 4 // pgx's default on up to four cores
	pool := must.Get(pgxpool.NewWithConfig(ctx, config))
	t.Cleanup(pool.Close)
	store := pgxstore.New(pool, pgxstore.Config{})
	must.Succeed(t, store.Migrate(ctx))

	// The backlog outlasts the wait below.
	backlog := make([]*yekbar.Message, 1000)
	for i := range backlog {
		backlog[i] = &yekbar.Message{Topic: "orders", ID: fmt.Sprint("order-", i)}
	}
	queues := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
	must.Succeed(t, queues.Publisher().Publish(ctx, backlog))

	// A worker borrows connections only after a handler has succeeded, so handlers can't wait for each other.
	var running atomic.Int32
	var sawFour atomic.Bool
	book := func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message) error {
		if running.Add(1) == 4 {
			sawFour.Store(true)
		}
		defer running.Add(-1)
		_, err := tx.Exec(ctx, "SELECT pg_sleep(0.2)")
		return err
	}
	charge := func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }

	app := service.New(store, service.Config{Logger: slog.New(slog.DiscardHandler)})
	app.Effect("charge", charge, nil, effect.Config{}, worker.Config{})
	app.Consume("orders", queues.Source("orders"), book, yekbar.Config{}, worker.Config{})
	var run sync.WaitGroup
	run.Go(func() {
		if err := app.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(run.Wait)

	await.True(t, time.Minute, "four handlers run at the same time", sawFour.Load)
}

// Such a message stays refused, because two IDs in Latin-1 can be decoded as one.
func TestTheErrorForAnIDInLatin1NamesTheCure(t *testing.T) {
	book := func(context.Context, *memstore.Tx, *yekbar.Message) error {
		t.Error("the handler was called")
		return nil
	}
	consumer := must.Get(yekbar.NewConsumer("orders", memstore.New(), book, yekbar.Config{ID: yekbar.FromJSON("order").ID}))

	_, err := consumer.Process(t.Context(), &yekbar.Message{Payload: []byte("{\"order\": \"K\xf6ln-1001\"}")})
	for _, want := range []string{"Latin-1", "in your Config.ID", "convert the payload to UTF-8", "The example of FromJSON"} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("the error lacks %q: %v", want, err)
		}
	}
}
