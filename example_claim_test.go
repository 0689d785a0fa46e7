package yekbar_test

import (
	"context"
	"fmt"
	"log"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// Code that begins and commits its own transaction claims the message in it.
func ExampleClaimTx() {
	store := memstore.New()
	book := func(ctx context.Context, m *yekbar.Message) error {
		tx, err := store.Begin(ctx)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }() // After Commit, this changes nothing.

		result, err := yekbar.ClaimTx(ctx, store, tx, "ledger", m)
		if err != nil {
			return err
		}
		if result.Outcome == yekbar.Duplicate {
			fmt.Println("skip", m.ID)
			return nil
		}

		fmt.Println("book", m.ID)
		if err := tx.Insert(m.ID, m.Payload); err != nil {
			return err
		}
		return tx.Commit(ctx)
	}

	for range 2 {
		if err := book(context.Background(), &yekbar.Message{ID: "payment-17"}); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// book payment-17
	// skip payment-17
}
