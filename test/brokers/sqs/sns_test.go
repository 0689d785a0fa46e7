package sqs_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

func openBehindSNS(ctx context.Context, client *sqs.Client, queue string) (*sqsbroker.Source, error) {
	return sqsbroker.NewSource(ctx, client, sqsbroker.SourceConfig{Queue: queue, UnwrapSNS: true})
}

// An envelope dies without the option. Sent again with it, it takes effect once.
func TestSNSEnvelopes(t *testing.T) {
	t.Parallel()
	const envelope = `{
  "Type" : "Notification",
  "MessageId" : "sns-1",
  "TopicArn" : "arn:aws:sns:eu-west-1:123456789012:orders",
  "Subject" : "paid",
  "Message" : "{\"cents\":900}",
  "Timestamp" : "2026-05-04T12:00:00.000Z",
  "MessageAttributes" : {"shop" : {"Type":"String","Value":"berlin"}}
}`
	server, store := servers.ElasticMQ(t), memtest.New()
	consumer, err := yekbar.NewConsumer("orders", store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		return tx.Insert(m.ID, []byte(m.Header.Get("shop")+" "+m.Header.Get("sns-subject")+" "+string(m.Payload)))
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	consume := func(body string, open func(*queue) (*sqsbroker.Source, error)) worker.Stats {
		q := newQueue(t, server, "", sqsbroker.QueueConfig{Visibility: time.Minute})
		if _, err := q.client.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: q.url(t), MessageBody: &body}); err != nil {
			t.Fatal(err)
		}
		source, err := open(q)
		if err != nil {
			t.Fatal(err)
		}
		w, err := worker.New(anyQueue{source}, consumer, worker.Config{Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		go func() {
			defer stop()
			for w.Stats().Acked == 0 && wait.For(ctx, time.Millisecond) {
			}
		}()
		if err := w.Run(ctx); err != nil {
			t.Fatal(err)
		}
		return w.Stats()
	}

	consume(envelope, func(q *queue) (*sqsbroker.Source, error) { return sqsbroker.NewSource(t.Context(), q.client, q.config) })
	var dead yekbar.HeldMessage
	for h, err := range store.Held(t.Context(), yekbar.HeldFilter{}) {
		if err != nil {
			t.Fatal(err)
		}
		dead = *h
	}
	if dead.Reason != yekbar.ReasonIdentity || !strings.Contains(dead.Errors[0], "unwrap_sns=true") || string(dead.Message.Payload) != envelope {
		t.Fatalf("without the option: %+v", dead)
	}

	consume(string(dead.Raw), func(q *queue) (*sqsbroker.Source, error) { return openBehindSNS(t.Context(), q.client, q.name) })
	if got, _ := store.Get("sns-1"); string(got) != `berlin paid {"cents":900}` {
		t.Errorf("the handler got %q", got)
	}
	stats := consume(strings.Replace(envelope, "12:00", "12:01", 1), func(q *queue) (*sqsbroker.Source, error) {
		return sqsbroker.OpenSource(t.Context(), server+"/"+q.name+"?unwrap_sns=true&username=ada&password=lovelace")
	})
	if stats.Duplicates != 1 {
		t.Errorf("a copy is no duplicate: %+v", stats)
	}
}

// anyQueue lets one consumer read a new queue in each step. In the same queue, the waiting
// request of a closed source could take the next step's message.
type anyQueue struct{ *sqsbroker.Source }

func (s anyQueue) Capabilities() broker.Capabilities {
	caps := s.Source.Capabilities()
	caps.Subscription = "sqs orders"
	return caps
}
