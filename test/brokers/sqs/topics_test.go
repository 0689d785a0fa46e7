package sqs_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

func TestTwoSNSTopicsSendTheSameID(t *testing.T) {
	t.Parallel()
	for name, scope := range map[string]func(*yekbar.Message) string{"ScopeOrigin": yekbar.ScopeOrigin, "ScopeTopic": yekbar.ScopeTopic} {
		t.Run(name, func(t *testing.T) {
			mixed := name == "ScopeTopic"
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			q, store := newQueue(t, servers.ElasticMQ(t), "", sqsbroker.QueueConfig{Visibility: time.Minute}), memtest.New()
			for _, topic := range []string{"payments", "refunds"} {
				body := `{"Type":"Notification","MessageId":"` + topic + `","TopicArn":"arn:aws:sns:eu-west-1:1:` + topic +
					`","Message":"{\"order\":17}","MessageAttributes":{"ce-id":{"Type":"String","Value":"17"}}}`
				_, err := q.client.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: q.url(t), MessageBody: &body})
				check(err)
			}
			source, err := openBehindSNS(t.Context(), q.client, q.name)
			check(err)
			consumer, err := yekbar.NewConsumer("orders", store, func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }, yekbar.Config{Scope: scope})
			check(err)
			w, err := worker.New(source, consumer, worker.Config{})
			check(err)
			ended := make(chan error, 1)
			go func() { ended <- w.Run(t.Context()) }()
			t.Cleanup(func() { check(<-ended) })

			await.Success(t, func() error {
				// With one scope for both topics, the second message is a conflict.
				if stats := w.Stats(); stats.Acked < 2 || stats.Applied+stats.SetAside != 2 || (stats.SetAside == 1) != mixed {
					return fmt.Errorf("the worker has %+v", stats)
				}
				return nil
			})
		})
	}
}
