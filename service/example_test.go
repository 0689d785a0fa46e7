package service_test

import (
	"context"
	"fmt"
	"log"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// An order is delivered twice, and takes effect once.
//
// All examples keep the store and the broker in memory. Those that run the service call stop at
// their last message. A real service uses pgxstore or sqlstore, opens its source with
// [service.OpenSource], and gets its context from signal.NotifyContext.
func Example() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	queues := brokerWith(
		&yekbar.Message{Topic: "orders", ID: "order-1", Payload: []byte(`{"sku": "tea"}`)},
		&yekbar.Message{Topic: "orders", ID: "order-1", Payload: []byte(`{"sku": "tea"}`)},
		&yekbar.Message{Topic: "orders", ID: "order-2", Payload: []byte(`{"sku": "rice"}`)},
	)

	type order struct{ SKU string }
	takeStock := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message, o order) error {
		fmt.Println("take", o.SKU, "for", m.ID)
		if m.ID == "order-2" {
			stop() // As after SIGTERM, the running message is still finished.
		}
		return tx.Insert(m.ID, []byte(o.SKU))
	}

	// One message runs at a time here, so that the output has a fixed order.
	app := service.New(memstore.New())
	app.Consume("inventory", queues.Source("orders"), yekbar.JSON(takeStock), worker.Config{Concurrency: 1})
	if err := app.Run(ctx); err != nil {
		log.Fatal(err)
	}

	fmt.Println(queues.Counts("orders").Acked, "deliveries are acknowledged")
	// Output:
	// take tea for order-1
	// take rice for order-2
	// 3 deliveries are acknowledged
}

// brokerWith returns a broker in memory, in which these messages wait.
func brokerWith(messages ...*yekbar.Message) *membroker.Broker {
	b := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
	if err := b.Publisher().Publish(context.Background(), messages); err != nil {
		log.Fatal(err)
	}
	return b
}
