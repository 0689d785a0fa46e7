package yekbartest_test

import (
	"context"
	"fmt"
	"log"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// Tests that share a store begin with Reset, so that each can use the same message IDs.
func ExampleReset() {
	store := memstore.New() // or your pgxstore or sqlstore
	consumer, err := yekbar.NewConsumer("inventory", store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		fmt.Println("applied", m.ID)
		return tx.Put("last order", []byte(m.ID))
	}, yekbar.Config{})
	if err != nil {
		log.Fatal(err)
	}

	test := func(t *testing.T) {
		yekbartest.Reset(t, store)

		if _, err := consumer.Process(context.Background(), &yekbar.Message{ID: "order-1"}); err != nil {
			t.Fatal(err)
		}
	}

	test(new(testing.T)) // go test passes a real one
	test(new(testing.T))
	// Output:
	// applied order-1
	// applied order-1
}
