package service_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// Two consumers get the same order, each from its own queue. Each consumer has its own claims,
// so the order takes effect once for each of them.
func ExampleService_Consume_several() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	queues := brokerWith(
		&yekbar.Message{Topic: "to-inventory", ID: "order-1"},
		&yekbar.Message{Topic: "to-billing", ID: "order-1"},
	)

	// The example ends when both handlers have run.
	var handlers sync.WaitGroup
	handlers.Add(2)
	go func() {
		handlers.Wait()
		stop()
	}()

	takeStock := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		defer handlers.Done()
		return tx.Insert("stock for "+m.ID, m.Payload)
	}
	writeInvoice := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		defer handlers.Done()
		return tx.Insert("invoice for "+m.ID, m.Payload)
	}

	app := service.New(memstore.New())
	app.Consume("inventory", queues.Source("to-inventory"), takeStock)
	app.Consume("billing", queues.Source("to-billing"), writeInvoice)
	if err := app.Run(ctx); err != nil {
		log.Fatal(err)
	}

	for _, w := range app.Workers() {
		fmt.Println(w.Name(), "applied", w.Stats().Applied)
	}
	// Output:
	// inventory applied 1
	// billing applied 1
}

// After an error, the transaction is rolled back, and the message is tried again. After
// MaxAttempts failures it would become a dead letter.
func ExampleService_Consume_retries() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	queues := brokerWith(&yekbar.Message{Topic: "payments", ID: "payment-17"})

	attempt := 0
	book := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		attempt++
		if attempt < 3 {
			fmt.Println("attempt", attempt, "fails")
			return errors.New("the exchange rate is missing")
		}

		defer stop()
		fmt.Println("attempt", attempt, "books", m.ID)
		return tx.Insert(m.ID, m.Payload)
	}

	app := service.New(memstore.New())
	app.Consume("ledger", queues.Source("payments"), book, worker.Config{
		MaxAttempts: 5,
		Backoff:     yekbar.Backoff{Min: time.Millisecond, Max: time.Minute},
	})
	if err := app.Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// attempt 1 fails
	// attempt 2 fails
	// attempt 3 books payment-17
}

// A message with a permanent error becomes a dead letter in the database, and the next message
// goes on. People usually list and replay dead letters with the command yekbar dead, or in the
// console.
func ExampleService_Consume_deadLetters() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	queues := brokerWith(
		&yekbar.Message{Topic: "payments", ID: "payment-17"},
		&yekbar.Message{Topic: "payments", ID: "payment-18", Subject: "account-3"},
	)

	book := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if m.Subject == "" {
			return yekbar.Permanent(errors.New("the payment names no account"))
		}

		defer stop()
		fmt.Println("book", m.ID)
		return tx.Insert(m.ID, m.Payload)
	}

	store := memstore.New()
	app := service.New(store)
	app.Consume("ledger", queues.Source("payments"), book, worker.Config{Concurrency: 1})
	if err := app.Run(ctx); err != nil {
		log.Fatal(err)
	}

	for dead, err := range store.Held(context.Background(), yekbar.HeldFilter{State: yekbar.StateDead}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(dead.MessageID, "is dead:", dead.Reason)
	}
	// Output:
	// book payment-18
	// payment-17 is dead: permanent
}

// The messages of one account run one after the other. Different accounts may run in parallel.
func ExampleService_Consume_order() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	payload := []byte(`{"account": "sara"}`)
	queues := brokerWith(
		&yekbar.Message{Topic: "accounts", ID: "1", Type: "opened", Payload: payload},
		&yekbar.Message{Topic: "accounts", ID: "2", Type: "verified", Payload: payload},
		&yekbar.Message{Topic: "accounts", ID: "3", Type: "closed", Payload: payload},
	)

	setState := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		fmt.Println(m.OrderingKey, m.Type)
		if m.Type == "closed" {
			stop()
		}
		return tx.Put(m.OrderingKey, []byte(m.Type))
	}

	// The broker doesn't know a key from the payload, and could spread one account over several
	// processes. SingleProcess promises that there is no other process.
	app := service.New(memstore.New())
	app.Consume("accounts", queues.Source("accounts"), setState,
		yekbar.Config{OrderingKey: yekbar.FromJSON("account")},
		worker.Config{Order: worker.ByKey, SingleProcess: true})
	if err := app.Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// sara opened
	// sara verified
	// sara closed
}

func ExampleService_ConsumeBatches() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	queues := brokerWith(&yekbar.Message{Topic: "readings", ID: "reading-1"})

	saveAll := func(_ context.Context, tx *memstore.Tx, messages []*yekbar.Message) error {
		defer stop()
		for i, m := range messages {
			fmt.Println("save", m.ID)
			if err := tx.Insert(m.ID, m.Payload); err != nil {
				return &yekbar.BatchError{Index: i, Err: err}
			}
		}
		return nil
	}

	// A batch takes up to 100 waiting messages. It never waits for more.
	app := service.New(memstore.New())
	app.ConsumeBatches("readings", queues.Source("readings"), saveAll)
	if err := app.Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: save reading-1
}
