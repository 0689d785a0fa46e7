package yekbar_test

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// Version 7 of an address arrives after version 8, and doesn't overwrite it.
func ExampleEntityFromJSON() {
	store := memstore.New()
	saveAddress := yekbar.JSON(func(_ context.Context, tx *memstore.Tx, _ *yekbar.Message, a struct{ Customer, City string }) error {
		return tx.Put(a.Customer, []byte(a.City))
	})
	consumer, err := yekbar.NewConsumer("addresses", store, saveAddress, yekbar.Config{
		Entity: yekbar.EntityFromJSON("customer", "version"),
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, m := range []*yekbar.Message{
		{ID: "second", Payload: []byte(`{"customer": "customer-42", "version": 8, "city": "Shiraz"}`)},
		{ID: "first", Payload: []byte(`{"customer": "customer-42", "version": 7, "city": "Tabriz"}`)},
	} {
		result, err := consumer.Process(context.Background(), m)
		city, _ := store.Get("customer-42")
		fmt.Println(result.Outcome, err, string(city))
	}
	// Output:
	// applied <nil> Shiraz
	// outdated <nil> Shiraz
}

// An invoice is opened and paid within one second, and the two events arrive in the wrong order.
func ExampleTied() {
	store := memstore.New()
	saveInvoice := func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if yekbar.Tied(ctx, m) && m.Type == "invoice.opened" {
			return yekbar.ErrIgnored // every other event is newer
		}
		return tx.Put("state", []byte(m.Type))
	}
	consumer, err := yekbar.NewConsumer("invoices", store, saveInvoice, yekbar.Config{Entity: yekbar.EntityFromJSON("id", "created")})
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, event := range []string{"invoice.paid", "invoice.opened"} {
		m := &yekbar.Message{ID: event, Type: event, Payload: []byte(`{"id": "in_1", "created": 1700000000}`)}
		result, err := consumer.Process(context.Background(), m)
		state, _ := store.Get("state")
		fmt.Println(result.Ignored, err, string(state))
	}
	// Output:
	// false <nil> invoice.paid
	// true <nil> invoice.paid
}
