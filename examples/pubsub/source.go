// Package pubsub connects Yekbar to Google Pub/Sub, through the official client. Copy it.
//
// It is tested only with the client's fake server, pstest, and never with Google's service.
// Run the tests with GOWORK=off.
package pubsub

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"time"

	"cloud.google.com/go/pubsub/v2"
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/push"
)

// Pull returns the source of a pull subscription. Besides the role Subscriber, the account
// needs the permission pubsub.subscriptions.get.
func Pull(ctx context.Context, client *pubsub.Client, subscription string) (*push.Source, error) {
	settings, err := readSettings(ctx, client, subscription)
	if err != nil {
		return nil, err
	}
	subscriber := client.Subscriber(settings.Name)
	// The client fetches ahead, and extends the leases. Its defaults are 1,000 messages and 1 GB.
	subscriber.ReceiveSettings.MaxOutstandingMessages = 100
	subscriber.ReceiveSettings.MaxOutstandingBytes = 64 << 20
	// Otherwise a message that is on its way at a shutdown returns only after a minute.
	subscriber.ReceiveSettings.MaxDurationPerAckExtension = 10 * time.Second

	c := config(settings)
	c.Loop = func(ctx context.Context, source *push.Source) error {
		return subscriber.Receive(ctx, func(ctx context.Context, m *pubsub.Message) {
			if source.Handle(ctx, item(settings, m)) == nil {
				m.Ack()
			} else {
				m.Nack()
			}
		})
	}
	// Receive hides an outage. Each probe counts towards the project's administrator quota.
	c.Probe = func(ctx context.Context) error {
		_, err := readSettings(ctx, client, settings.Name)
		return err
	}
	return push.New(c)
}

func readSettings(ctx context.Context, client *pubsub.Client, subscription string) (*pubsubpb.Subscription, error) {
	name := client.Subscriber(subscription).String()
	settings, err := client.SubscriptionAdminClient.GetSubscription(ctx, &pubsubpb.GetSubscriptionRequest{Subscription: name})
	if err != nil {
		return nil, fmt.Errorf("reading the settings of %s: %w", name, err)
	}
	return settings, nil
}

// config tells the worker the subscription's settings. Restart it after you have changed them.
func config(settings *pubsubpb.Subscription) push.Config {
	c := push.Config{
		Subscription: "pubsub " + settings.Name,
		Redelivery:   cmp.Or(settings.MessageRetentionDuration.AsDuration(), 7*24*time.Hour),
		KeyAffinity:  settings.EnableMessageOrdering,
	}
	if policy := settings.DeadLetterPolicy; policy != nil { // only then does Pub/Sub count
		c.MaxAttempts, c.Counts = cmp.Or(int(policy.MaxDeliveryAttempts), 5), true
	}
	return c
}

// item takes the ID from the attribute ce-id. For another place, set yekbar.Config.ID. Pub/Sub's
// own ID won't do: a message that is published again gets a new one.
func item(settings *pubsubpb.Subscription, m *pubsub.Message) push.Item {
	it := push.Decode(yekbar.Message{Topic: path.Base(settings.Topic), OrderingKey: m.OrderingKey, Payload: m.Data}, m.Attributes, m.ID)
	it.ReceivedAt = m.PublishTime
	if m.DeliveryAttempt != nil {
		it.Attempt = *m.DeliveryAttempt
	}
	return it
}
