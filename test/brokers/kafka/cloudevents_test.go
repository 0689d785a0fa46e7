package kafka_test

import (
	"context"
	"testing"

	"github.com/IBM/sarama"
	kafkasdk "github.com/cloudevents/sdk-go/protocol/kafka_sarama/v2"
	cloudevents "github.com/cloudevents/sdk-go/v2"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/sdkevents"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestOfficialSDK sends events with the official SDK of CloudEvents in each mode, and
// receives them with a source. A publisher forwards them, and the SDK receives the same
// events.
func TestOfficialSDK(t *testing.T) {
	t.Parallel()
	brokers := brokerAddresses(servers.Kafka(t))
	for name, mode := range sdkevents.Modes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from, to := newSubscription(t, brokers, kafkabroker.TopicConfig{}), newSubscription(t, brokers, kafkabroker.TopicConfig{})
			sender, err := kafkasdk.NewSender(brokers, saramaConfig(), from.topic)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = sender.Close(context.WithoutCancel(t.Context())) }()
			client, err := cloudevents.NewClient(sender)
			if err != nil {
				t.Fatal(err)
			}
			came := receiveWithTheSDK(t, to)
			source, publisher, seen := from.source(t), to.publisher(t), map[string]bool{}
			for _, e := range sdkevents.All(t) {
				if result := client.Send(mode(t.Context()), e); !cloudevents.IsACK(result) {
					t.Fatal(result)
				}
				d := brokersuite.Receive(t, source, 1)[0]
				m, err := d.Message()
				if err != nil {
					t.Fatal(err)
				}
				sdkevents.Same(t, m, &e)
				sdkevents.Different(t, m, seen)
				brokersuite.Ack(t, d)

				m.Topic = to.topic
				if err := publisher.Publish(t.Context(), []*yekbar.Message{m}); err != nil {
					t.Fatal(err)
				}
				sdkevents.Same(t, m, sdkevents.Next(t, came))
			}
		})
	}
}

func saramaConfig() *sarama.Config {
	c := sarama.NewConfig()
	c.Version = sarama.V3_6_0_0
	c.Consumer.Offsets.Initial = sarama.OffsetOldest
	return c
}

// receiveWithTheSDK returns the events that the SDK receives from the topic.
func receiveWithTheSDK(t *testing.T, s *subscription) <-chan cloudevents.Event {
	t.Helper()
	consumer, err := kafkasdk.NewConsumer(s.config.Brokers, saramaConfig(), s.config.Group, s.topic)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := consumer.Close(context.Background()); err != nil {
			t.Errorf("closing the SDK's consumer: %v", err)
		}
	})
	return sdkevents.Receive(t, consumer)
}
