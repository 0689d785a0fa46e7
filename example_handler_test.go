package yekbar_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// The handler gets the decoded payload. A payload that doesn't fit is a permanent error.
func ExampleJSON() {
	type order struct {
		SKU   string `json:"sku"`
		Units int    `json:"units"`
	}
	takeStock := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message, o order) error {
		fmt.Println("take", o.Units, o.SKU)
		return tx.Put(m.ID, m.Payload)
	}
	consumer, err := yekbar.NewConsumer("inventory", memstore.New(), yekbar.JSON(takeStock), yekbar.Config{})
	if err != nil {
		log.Fatal(err)
	}

	for _, m := range []*yekbar.Message{
		{ID: "order-1", Payload: []byte(`{"sku": "lanterns", "units": 6}`)},
		{ID: "order-2", Payload: []byte(`{"sku": "lanterns", "units": "six"}`)},
	} {
		if _, err := consumer.Process(context.Background(), m); err != nil {
			fmt.Println(m.ID, "failed; permanent:", yekbar.IsPermanent(err))
		}
	}
	// Output:
	// take 6 lanterns
	// order-2 failed; permanent: true
}

// Each type has its own handler. The entry "" is for all other types.
func ExampleByType() {
	reserve := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		fmt.Println("reserve stock for", m.Subject)
		return tx.Put(m.Subject, []byte("reserved"))
	}
	release := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		fmt.Println("release stock of", m.Subject)
		return tx.Put(m.Subject, []byte("released"))
	}
	handler := yekbar.ByType(map[string]yekbar.Handler[*memstore.Tx]{
		"order.placed":    reserve,
		"order.cancelled": release,
		"":                yekbar.Ignore[*memstore.Tx],
	})
	consumer, err := yekbar.NewConsumer("inventory", memstore.New(), handler, yekbar.Config{})
	if err != nil {
		log.Fatal(err)
	}

	for _, m := range []*yekbar.Message{
		{ID: "1", Subject: "order-7", Type: "order.placed"},
		{ID: "2", Subject: "order-7", Type: "order.viewed"},
		{ID: "3", Subject: "order-7", Type: "order.cancelled"},
	} {
		result, err := consumer.Process(context.Background(), m)
		if err != nil {
			log.Fatal(err)
		}
		if result.Ignored {
			fmt.Println("ignored", m.Type)
		}
	}
	// Output:
	// reserve stock for order-7
	// ignored order.viewed
	// release stock of order-7
}

// Config.Ignore keeps heartbeats from the handler. They need no ID.
func ExampleConfig_ignore() {
	config := yekbar.Config{
		Ignore: func(m *yekbar.Message) bool { return m.Type == "heartbeat" },
	}
	consumer, err := yekbar.NewConsumer("ledger", memstore.New(), savePayload, config)
	if err != nil {
		log.Fatal(err)
	}

	for _, m := range []*yekbar.Message{{Type: "heartbeat"}, {Type: "payment", ID: "payment-17"}} {
		result, err := consumer.Process(context.Background(), m)
		fmt.Println(m.Type, "ignored:", result.Ignored, err)
	}
	// Output:
	// heartbeat ignored: true <nil>
	// payment ignored: false <nil>
}

// No retry can repair this message. A worker would make it a dead letter at once.
func ExamplePermanent() {
	book := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if m.Subject == "" {
			return yekbar.Permanent(errors.New("the payment names no account"))
		}
		return tx.Put(m.Subject, m.Payload)
	}
	consumer, err := yekbar.NewConsumer("ledger", memstore.New(), book, yekbar.Config{})
	if err != nil {
		log.Fatal(err)
	}

	_, err = consumer.Process(context.Background(), &yekbar.Message{ID: "payment-17"})
	fmt.Println("permanent:", yekbar.IsPermanent(err))
	// Output: permanent: true
}

// A payment arrives before its account exists. A worker would try it again after a minute.
func ExampleRetryAfter() {
	book := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if _, exists := tx.Get(m.Subject); !exists {
			return yekbar.RetryAfter(errors.New("the account doesn't exist yet"), time.Minute)
		}
		return tx.Put(m.ID, m.Payload)
	}
	consumer, err := yekbar.NewConsumer("ledger", memstore.New(), book, yekbar.Config{})
	if err != nil {
		log.Fatal(err)
	}

	_, err = consumer.Process(context.Background(), &yekbar.Message{ID: "payment-17", Subject: "account-3"})
	if pause, ok := yekbar.RetryPause(err); ok {
		fmt.Println("try again in", pause)
	}
	// Output: try again in 1m0s
}

// A duplicate gets the result of the first delivery, without running the handler.
func ExampleNewResultConsumer() {
	writeInvoice := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) ([]byte, error) {
		fmt.Println("write an invoice")
		number := "invoice-for-" + m.ID
		return []byte(number), tx.Insert(number, m.Payload)
	}
	consumer, err := yekbar.NewResultConsumer("invoices", memstore.New(), writeInvoice, yekbar.Config{})
	if err != nil {
		log.Fatal(err)
	}

	for range 2 {
		result, err := consumer.Process(context.Background(), &yekbar.Message{ID: "order-7"})
		fmt.Println(result.Outcome, string(result.Value), err)
	}
	// Output:
	// write an invoice
	// applied invoice-for-order-7 <nil>
	// duplicate invoice-for-order-7 <nil>
}
