package pubsub

import (
	"context"
	"fmt"

	"cloud.google.com/go/pubsub/v2"
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/push"
)

// Publisher sends each message to the topic of its name. Pub/Sub keeps the order of a key only
// within one region, so give the client a regional endpoint if that matters.
//
// It doesn't use pubsub.Publisher, which pauses an ordering key after an error.
func Publisher(client *pubsub.Client) *push.Publisher {
	send := func(ctx context.Context, m *yekbar.Message, attributes map[string]string) error {
		_, err := client.TopicAdminClient.Publish(ctx, &pubsubpb.PublishRequest{
			Topic:    "projects/" + client.Project() + "/topics/" + m.Topic,
			Messages: []*pubsubpb.PubsubMessage{{Data: m.Payload, Attributes: attributes, OrderingKey: m.OrderingKey}},
		})
		switch status.Code(err) {
		case codes.NotFound:
			return fmt.Errorf("%w: %w", broker.ErrUnroutable, err)
		case codes.InvalidArgument:
			return yekbar.Permanent(err)
		}
		return err
	}
	return &push.Publisher{Send: send, MaxPayload: pubsub.MaxPublishRequestBytes - 200_000}
}
