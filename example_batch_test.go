package yekbar_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A batch handler gets many messages in one transaction, and never a duplicate. A worker makes
// such batches with worker.Config.Batch.
func ExampleNewBatchConsumer() {
	saveAll := func(_ context.Context, tx *memstore.Tx, messages []*yekbar.Message) error {
		fmt.Println("save", len(messages), "readings")
		for i, m := range messages {
			if err := tx.Insert(m.ID, m.Payload); err != nil {
				return &yekbar.BatchError{Index: i, Err: err}
			}
		}
		return nil
	}
	consumer, err := yekbar.NewBatchConsumer("readings", memstore.New(), saveAll, yekbar.Config{})
	if err != nil {
		log.Fatal(err)
	}

	batch := []*yekbar.Message{{ID: "reading-1"}, {ID: "reading-2"}, {ID: "reading-1"}}
	for i, result := range consumer.ProcessBatch(context.Background(), batch) {
		fmt.Println(batch[i].ID, result.Outcome, result.Err)
	}
	// Output:
	// save 2 readings
	// reading-1 applied <nil>
	// reading-2 applied <nil>
	// reading-1 duplicate <nil>
}

// A deposit fails, so the withdrawal from the same account must wait. Other accounts go on. A
// worker keeps this order with worker.ByKey.
func ExampleConsumer_ProcessInOrder() {
	book := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if m.ID == "deposit-1" {
			return errors.New("the exchange rate is missing")
		}
		return tx.Put(m.ID, m.Payload)
	}
	config := yekbar.Config{OrderingKey: yekbar.FromJSON("account")}
	consumer, err := yekbar.NewConsumer("ledger", memstore.New(), book, config)
	if err != nil {
		log.Fatal(err)
	}

	batch := []*yekbar.Message{
		{ID: "deposit-1", Payload: []byte(`{"account": "sara"}`)},
		{ID: "withdrawal-1", Payload: []byte(`{"account": "sara"}`)},
		{ID: "deposit-2", Payload: []byte(`{"account": "omid"}`)},
	}
	for i, result := range consumer.ProcessInOrder(context.Background(), batch) {
		switch {
		case errors.Is(result.Err, yekbar.ErrBehind):
			fmt.Println(batch[i].ID, "must wait")
		case result.Err != nil:
			fmt.Println(batch[i].ID, "failed")
		default:
			fmt.Println(batch[i].ID, result.Outcome)
		}
	}
	// Output:
	// deposit-1 failed
	// withdrawal-1 must wait
	// deposit-2 applied
}
