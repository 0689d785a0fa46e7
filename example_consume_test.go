package yekbar_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/cloudevents"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func savePayload(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
	return tx.Put(m.Topic, m.Payload)
}

// Four messages have the same ID. Their topics and payloads decide the outcomes.
func ExampleIDFromHeader() {
	config := yekbar.Config{
		ID:          yekbar.IDFromHeader("event-id"),
		Scope:       yekbar.ScopeTopic,
		Fingerprint: yekbar.JSONFingerprint("sent_at"),
	}
	consumer, err := yekbar.NewConsumer("ledger", memstore.New(), savePayload, config)
	if err != nil {
		log.Fatal(err)
	}
	for _, m := range []*yekbar.Message{
		{Topic: "payments", Payload: []byte(`{"cents": 500, "sent_at": "10:00"}`)},
		{Topic: "payments", Payload: []byte(`{"cents": 500, "sent_at": "10:05"}`)},
		{Topic: "payments", Payload: []byte(`{"cents": 900, "sent_at": "10:10"}`)},
		{Topic: "refunds", Payload: []byte(`{"cents": 500, "sent_at": "10:15"}`)},
	} {
		m.Header.Set("event-id", "17")
		result, err := consumer.Process(context.Background(), m)
		if errors.As(err, new(*yekbar.ConflictError)) {
			fmt.Println("conflict")
		} else {
			fmt.Println(result.Outcome, err)
		}
	}
	// Output:
	// applied <nil>
	// duplicate <nil>
	// conflict
	// applied <nil>
}

// A function of your own can read the ID from any format. For a field of a JSON payload,
// FromJSON("id").ID is shorter.
func ExampleIDFunc() {
	idFromPayload := func(m *yekbar.Message) (source, id string, err error) {
		var event struct{ ID string }
		err = json.Unmarshal(m.Payload, &event)
		return "", event.ID, err
	}
	consumer, err := yekbar.NewConsumer("ledger", memstore.New(), savePayload, yekbar.Config{ID: idFromPayload})
	if err != nil {
		log.Fatal(err)
	}
	claim, err := consumer.Identify(&yekbar.Message{Payload: []byte(`{"id": "payment-17"}`)})
	fmt.Println(claim.MessageID, err)
	// Output: payment-17 <nil>
}

// Without a worker, the error of Process says what to tell the broker.
func ExampleConsumer_Process() {
	ctx := context.Background()
	consumer, err := yekbar.NewConsumer("ledger", memstore.New(), func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if m.ID == "too-early" {
			return yekbar.RetryAfter(errors.New("the account doesn't exist yet"), time.Minute)
		}
		return savePayload(ctx, tx, m)
	}, yekbar.Config{})
	if err != nil {
		log.Fatal(err)
	}
	// These stand for the calls of your broker's client.
	acknowledge := func() { fmt.Println("acknowledge") }
	deadLetter := func() { fmt.Println("dead letter") }
	retryLater := func() { fmt.Println("retry later") }

	for _, id := range []string{"payment-17", "payment-17", "", "too-early"} {
		// These stand for the delivery.
		header := yekbar.Header{{Name: "ce-id", Value: []byte(id)}, {Name: "ce-source", Value: []byte("shop")}}
		body := []byte(`{"cents": 500}`)

		m := &yekbar.Message{Header: header, Payload: body}
		if _, err := cloudevents.NATS.ReadMessage(m); err != nil { // finds ID and Source; each broker has its binding
			deadLetter()
			continue
		}
		_, err := consumer.Process(ctx, m)
		switch {
		case err == nil:
			acknowledge()
		case yekbar.IsPermanent(err):
			deadLetter()
		default:
			retryLater()
		}
	}
	// Output:
	// acknowledge
	// acknowledge
	// dead letter
	// retry later
}
