package pubsub

import (
	"context"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokertest"
)

// The suite has crashes, shutdowns, and outages of the broker and of the database.
func TestSuite(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) *brokertest.Fixture {
		limit := &pubsubpb.DeadLetterPolicy{DeadLetterTopic: dropped, MaxDeliveryAttempts: 20}
		f := startFake(t, &pubsubpb.Subscription{AckDeadlineSeconds: 10, DeadLetterPolicy: limit, EnableMessageOrdering: true})
		publisher := Publisher(f.client)
		publisher.MaxPayload = 1 << 20 // the fake takes 4 MB
		return &brokertest.Fixture{
			Topic: "orders", Unroutable: "missing", HeaderValues: [][]byte{{0xff}}, Patience: 2 * time.Minute,
			FetchesAhead: "the client fetches 100 messages ahead",
			Source:       func(ctx context.Context) (broker.Source, error) { return Pull(ctx, f.client, "inventory") },
			Publisher:    func(context.Context) (broker.Publisher, error) { return publisher, nil },
			PublishUndecodable: func(ctx context.Context) ([]byte, error) {
				m := &yekbar.Message{Topic: "orders", Payload: []byte(`{"id":`)}
				return m.Payload, publisher.Send(ctx, m, map[string]string{"content-type": "application/cloudevents+json"})
			},
			Stop: func() error {
				f.network.Down()
				return nil
			},
			Start: func() error {
				f.network.Up()
				return nil
			},
		}
	})
}
