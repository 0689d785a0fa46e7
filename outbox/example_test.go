package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A handler adds a message to its transaction, and the service's relay publishes it after COMMIT.
// Broker and store are in memory here.
func Example() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	store := memstore.New()
	b := membroker.New(membroker.Config{Topics: []string{"orders", "invoices"}})

	app := service.New(store)
	box := app.Outbox(b.Publisher())
	bill := func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		return box.AddJSON(ctx, tx, "invoices", m.ID, map[string]string{"order": m.ID})
	}
	app.Consume("billing", b.Source("orders"), bill)

	err := b.Publisher().Publish(ctx, []*yekbar.Message{{ID: "order-1", Topic: "orders"}})
	if err != nil {
		log.Fatal(err)
	}

	go func() {
		defer stop()
		printMessages(ctx, b, "invoices", 1)
	}()
	if err := app.Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// invoices: {"order":"order-1"}
}

// The database keeps a delayed message until it is due.
func ExampleOutbox_AddAfter() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	store := memstore.New()
	b := membroker.New(membroker.Config{Topics: []string{"reminders"}})

	app := service.New(store)
	box := app.Outbox(b.Publisher())

	err := store.InTx(ctx, func(ctx context.Context, tx *memstore.Tx) error {
		reminder := &yekbar.Message{Topic: "reminders", Payload: []byte("please pay")}
		return box.AddAfter(ctx, tx, 50*time.Millisecond, reminder)
	})
	if err != nil {
		log.Fatal(err)
	}

	go func() {
		defer stop()
		printMessages(ctx, b, "reminders", 1)
	}()
	if err := app.Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// reminders: please pay
}

// The messages of one ordering key are published in order. Another transaction that calls
// AddOrdered for the key waits until this transaction has ended.
func ExampleOutbox_AddOrdered() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	store := memstore.New()
	b := membroker.New(membroker.Config{Capabilities: membroker.Typical()}) // delivers in order

	app := service.New(store)
	box := app.Outbox(b.Publisher())

	err := store.InTx(ctx, func(ctx context.Context, tx *memstore.Tx) error {
		return box.AddOrdered(ctx, tx,
			&yekbar.Message{Topic: "orders", OrderingKey: "order-1", Payload: []byte("accepted")},
			&yekbar.Message{Topic: "orders", OrderingKey: "order-1", Payload: []byte("paid")},
		)
	})
	if err != nil {
		log.Fatal(err)
	}

	go func() {
		defer stop()
		printMessages(ctx, b, "orders", 2)
	}()
	if err := app.Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// orders: accepted
	// orders: paid
}

// One relay serves two brokers. Topics that match no route go to the default publisher.
func ExampleRoute() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	store := memstore.New()
	shop := membroker.New(membroker.Config{Topics: []string{"orders"}})
	archive := membroker.New(membroker.Config{Topics: []string{"audit.orders"}})

	app := service.New(store)
	box := app.Outbox(shop.Publisher(), outbox.RelayConfig{
		Routes: []outbox.Route{{Pattern: "audit.>", To: archive.Publisher()}},
	})

	err := store.InTx(ctx, func(ctx context.Context, tx *memstore.Tx) error {
		return box.Add(ctx, tx,
			&yekbar.Message{Topic: "orders", Payload: []byte("tea")},
			&yekbar.Message{Topic: "audit.orders", Payload: []byte("Ana ordered tea")},
		)
	})
	if err != nil {
		log.Fatal(err)
	}

	go func() {
		defer stop()
		printMessages(ctx, shop, "orders", 1)
		printMessages(ctx, archive, "audit.orders", 1)
	}()
	if err := app.Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// orders: tea
	// audit.orders: Ana ordered tea
}

// A program without the package service runs the relay itself. Two transactions add a message
// here, and the first fails. Only the message of the second transaction is published.
func ExampleNewRelay() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	store := memstore.New()
	b := membroker.New(membroker.Config{Topics: []string{"orders"}})
	box, err := outbox.New(store, outbox.Config{})
	if err != nil {
		log.Fatal(err)
	}

	for _, article := range []string{"coffee", "tea"} {
		err := store.InTx(ctx, func(ctx context.Context, tx *memstore.Tx) error {
			err := box.Add(ctx, tx, &yekbar.Message{Topic: "orders", Payload: []byte(article)})
			if article == "coffee" {
				return errors.New("sold out")
			}
			return err
		})
		fmt.Println(article, "error:", err)
	}

	relay, err := outbox.NewRelay(store, b.Publisher(), outbox.RelayConfig{})
	if err != nil {
		log.Fatal(err)
	}
	go func() { // another service
		defer stop()
		deliveries, _ := b.Source("orders").Receive(ctx, 10)
		for _, d := range deliveries {
			m, _ := d.Message()
			fmt.Println("published:", string(m.Payload))
		}
	}()
	if err := relay.Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// coffee error: sold out
	// tea error: <nil>
	// published: tea
}

// printMessages stands for another service. It waits for n messages of a topic, and prints them.
func printMessages(ctx context.Context, b *membroker.Broker, topic string, n int) {
	source := b.Source(topic)
	for n > 0 {
		deliveries, err := source.Receive(ctx, n)
		if err != nil {
			log.Fatal(err)
		}
		n -= len(deliveries)

		for _, d := range deliveries {
			m, err := d.Message()
			if err != nil {
				log.Fatal(err)
			}
			fmt.Printf("%s: %s\n", topic, m.Payload)
			if err := d.Ack(ctx); err != nil {
				log.Fatal(err)
			}
		}
	}
}
