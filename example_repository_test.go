package yekbar_test

import (
	"context"
	"fmt"
	"log"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// An orderRepository works in one transaction.
type orderRepository struct{ tx *memstore.Tx }

func (r orderRepository) Add(id string, order []byte) error { return r.tx.Insert(id, order) }

// The handler gets a repository that is made for its transaction. A repository that is made once,
// over a pool, needs no MapTx: it calls pgxstore.From or sqlstore.From.
func ExampleMapTx() {
	store := yekbar.MapTx(memstore.New(),
		func(_ context.Context, tx *memstore.Tx) (orderRepository, error) { return orderRepository{tx}, nil },
		func(orders orderRepository) (*memstore.Tx, error) { return orders.tx, nil },
	)
	addOrder := func(_ context.Context, orders orderRepository, m *yekbar.Message) error {
		return orders.Add(m.ID, m.Payload)
	}
	consumer, err := yekbar.NewConsumer("orders", store, addOrder, yekbar.Config{})
	if err != nil {
		log.Fatal(err)
	}

	for range 2 {
		result, err := consumer.Process(context.Background(), &yekbar.Message{ID: "order-7"})
		fmt.Println(result.Outcome, err)
	}
	// Output:
	// applied <nil>
	// duplicate <nil>
}
