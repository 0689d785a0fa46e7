package sqs_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// docs/brokers/sqs-in-lambda.md shows the next three declarations.

type sqsEvent struct{ Records []types.Message }

type sqsAnswer struct {
	Failures []map[string]string `json:"batchItemFailures"`
}

func lambdaHandler[Tx any](consumer *yekbar.Consumer[Tx], queue string) func(context.Context, sqsEvent) (sqsAnswer, error) {
	return func(ctx context.Context, event sqsEvent) (answer sqsAnswer, _ error) {
		var err error
		for _, record := range event.Records {
			// In a FIFO queue, no record may overtake one that has failed.
			mustWait := err != nil && strings.HasSuffix(queue, ".fifo")
			if !mustWait {
				var m *yekbar.Message
				if m, err = sqsbroker.Decode(queue, record); err == nil {
					_, err = consumer.Process(ctx, m)
				}
			}
			if err != nil {
				slog.Warn("the record will come again", "record", *record.MessageId, "error", err)
				answer.Failures = append(answer.Failures, map[string]string{"itemIdentifier": *record.MessageId})
			}
		}
		return answer, nil
	}
}

// lambdaEvent receives n messages, and returns them in the JSON with which Lambda calls a function
// (AWS, "Using Lambda with Amazon SQS"). Their message IDs are "0", "1" and so on.
func (q *queue) lambdaEvent(t *testing.T, n int) (event sqsEvent) {
	t.Helper()
	received := must.Get(q.client.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{
		QueueUrl: q.url(t), MaxNumberOfMessages: 10, MessageAttributeNames: []string{"All"},
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{"All"},
	})).Messages
	if len(received) != n {
		t.Fatalf("received %d messages, want %d", len(received), n)
	}

	var records []map[string]any
	for i, m := range received {
		attributes := map[string]any{}
		for name, a := range m.MessageAttributes {
			attributes[name] = map[string]any{
				"dataType": a.DataType, "stringValue": a.StringValue, "binaryValue": a.BinaryValue,
				"stringListValues": []string{}, "binaryListValues": []string{},
			}
		}
		records = append(records, map[string]any{
			"messageId": fmt.Sprint(i), "body": m.Body, "attributes": m.Attributes, "messageAttributes": attributes, "eventSource": "aws:sqs",
		})
	}
	must.Succeed(t, json.Unmarshal(must.Get(json.Marshal(map[string]any{"Records": records})), &event))
	return event
}

// A function of Lambda gets each message as our publisher was given it, and applies it once.
func TestTheManualsLambdaFunction(t *testing.T) {
	t.Parallel()
	q := newQueue(t, servers.ElasticMQ(t), "", sqsbroker.QueueConfig{})
	sent := []*yekbar.Message{
		{ID: "1", Source: "/shop", Payload: []byte("\x00\xff")},
		{ID: "1", Source: "/till", Payload: []byte("\x00\xff")},
		{ID: "سفارش 2", Header: yekbar.Header{{Name: "tenant", Value: []byte("eu")}}},
	}
	q.publish(t, sent...)

	describe := func(m *yekbar.Message) string {
		return fmt.Sprintf("%q %q %q %q", m.Source, m.ID, m.Payload, m.Header.Get("tenant"))
	}
	var got, want []string
	for _, m := range sent {
		want = append(want, describe(m))
	}
	consumer := must.Get(yekbar.NewConsumer("inventory", memtest.New(), func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error {
		got = append(got, describe(m))
		return nil
	}, yekbar.Config{}))

	event := q.lambdaEvent(t, len(sent))
	for range 2 {
		if answer := must.Get(lambdaHandler(consumer, q.name)(t.Context(), event)); len(answer.Failures) > 0 {
			t.Errorf("these records have failed: %v", answer.Failures)
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("the handler got\n%s, want\n%s", got, want)
	}

	// The changelog names this Config for a function that has taken its IDs from the bare attribute.
	oldConfig := yekbar.Config{ID: yekbar.IDFromHeader("ce-id"), Fingerprint: yekbar.NoFingerprint}
	old := must.Get(yekbar.NewConsumer("inventory", memtest.New(), func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }, oldConfig))
	for _, record := range event.Records {
		before := must.Get(consumer.Identify(&yekbar.Message{ID: *record.MessageAttributes["ce-id"].StringValue}))
		now := must.Get(old.Identify(must.Get(sqsbroker.Decode(q.name, record))))
		if now.MessageID != before.MessageID {
			t.Errorf("the old consumer claims %q, want %q", now.MessageID, before.MessageID)
		}
	}
}

func TestTheManualsLambdaFunctionReportsFailedRecords(t *testing.T) {
	t.Parallel()
	for suffix, want := range map[string]string{
		"":      `{"batchItemFailures":[{"itemIdentifier":"1"}]}`,
		".fifo": `{"batchItemFailures":[{"itemIdentifier":"1"},{"itemIdentifier":"2"}]}`,
	} {
		q := newQueue(t, servers.ElasticMQ(t), suffix, sqsbroker.QueueConfig{})
		for _, id := range []string{"a", "b", "c"} {
			q.publish(t, &yekbar.Message{ID: id, OrderingKey: "customer-1"})
		}

		calls := 0
		consumer := must.Get(yekbar.NewConsumer("inventory", memtest.New(), func(context.Context, *memstore.Tx, *yekbar.Message) error {
			calls++
			if calls == 2 {
				return errors.New("no such product")
			}
			return nil
		}, yekbar.Config{}))

		answer := must.Get(lambdaHandler(consumer, q.name)(t.Context(), q.lambdaEvent(t, 3)))
		if got := string(must.Get(json.Marshal(answer))); got != want {
			t.Errorf("the answer for queue %s is %s, want %s", q.name, got, want)
		}
	}
}
