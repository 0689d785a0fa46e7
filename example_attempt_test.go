package yekbar_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// The order waits for its product. In the last attempt the handler refuses it, so that it doesn't
// become a dead letter.
func ExampleAttemptOf() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	takeStock := func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if _, exists := tx.Get("coffee"); exists {
			return tx.Put(m.ID, []byte("accepted"))
		}

		number, last := yekbar.AttemptOf(ctx, m)
		if !last {
			fmt.Println("attempt", number, "fails")
			return errors.New("no such product")
		}

		fmt.Println("attempt", number, "refuses the order")
		stop() // ends this example
		return tx.Put(m.ID, []byte("refused"))
	}

	store := memstore.New()
	consumer, err := yekbar.NewConsumer("inventory", store, takeStock, yekbar.Config{})
	if err != nil {
		log.Fatal(err)
	}
	broker := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
	w, err := worker.New(broker.Source("orders"), consumer, worker.Config{
		MaxAttempts: 3,
		Backoff:     yekbar.Backoff{Min: time.Millisecond},
		Logger:      slog.New(slog.DiscardHandler),
	})
	if err != nil {
		log.Fatal(err)
	}

	if err := broker.Publisher().Publish(ctx, []*yekbar.Message{{ID: "order-1", Topic: "orders"}}); err != nil {
		log.Fatal(err)
	}
	if err := w.Run(ctx); err != nil {
		log.Fatal(err)
	}

	state, _ := store.Get("order-1")
	fmt.Printf("order-1 is %s\n", state)
	// Output:
	// attempt 1 fails
	// attempt 2 fails
	// attempt 3 refuses the order
	// order-1 is refused
}
