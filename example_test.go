package yekbar_test

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A message is delivered three times, and the handler runs once. With PostgreSQL,
// the store is a pgxstore.Store and tx is a pgx.Tx. To get the messages from a broker,
// see the examples of the package service.
func Example() {
	takeStock := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		fmt.Println("take stock for order", m.ID)
		return tx.Put("order "+m.ID, m.Payload)
	}
	consumer, err := yekbar.NewConsumer("inventory", memstore.New(), takeStock, yekbar.Config{})
	if err != nil {
		fmt.Println(err)
		return
	}
	m := &yekbar.Message{ID: "536365", Payload: []byte("6 lanterns")}
	for range 3 {
		result, err := consumer.Process(context.Background(), m)
		fmt.Println(result.Outcome, err)
	}
	// Output:
	// take stock for order 536365
	// applied <nil>
	// duplicate <nil>
	// duplicate <nil>
}
