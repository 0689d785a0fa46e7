package worker_test

import (
	"context"
	"fmt"
	"log"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A worker gets one order twice. Broker and store are in memory here. Most programs let
// Consume of the package service make and run their workers.
func Example() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	b := membroker.New(membroker.Config{Topics: []string{"orders"}, Capabilities: broker.Capabilities{Order: broker.Total}})
	for _, id := range []string{"order-1", "order-1", "order-2"} {
		if err := b.Publisher().Publish(ctx, []*yekbar.Message{{ID: id, Topic: "orders"}}); err != nil {
			log.Fatal(err)
		}
	}

	consumer, err := yekbar.NewConsumer("inventory", memstore.New(), func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if m.ID == "order-2" {
			stop() // as SIGTERM would; the worker still finishes this message
		}
		return tx.Insert(m.ID, m.Payload)
	}, yekbar.Config{})
	if err != nil {
		log.Fatal(err)
	}
	w, err := worker.New(b.Source("orders"), consumer, worker.Config{Concurrency: 1})
	if err != nil {
		log.Fatal(err)
	}
	if err := w.Run(ctx); err != nil {
		log.Fatal(err)
	}
	s := w.Stats()
	fmt.Println(s.Applied, "applied,", s.Duplicates, "duplicate,", s.Acked, "acknowledged")
	// Output: 2 applied, 1 duplicate, 3 acknowledged
}
