package recipes

import (
	"time"

	wmnats "github.com/ThreeDotsLabs/watermill-nats/v2/pkg/nats"
	"github.com/ThreeDotsLabs/watermill-redisstream/pkg/redisstream"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/nats-io/nats.go"
	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar"
)

// addConsumer lets a router give the messages of a topic to a consumer. Those that can never
// succeed, such as conflicts, go to the topic TOPIC_dead. On NATS it needs a stream.
//
// Other failures are retried without end, and on Redis the messages behind them wait. So let
// the handler return yekbar.Permanent for a bad message. Don't add the middleware InstantAck,
// IgnoreErrors or Deduplicator: each can acknowledge a message that was not applied.
func addConsumer[Tx any](router *message.Router, topic string, in message.Subscriber, dead message.Publisher, consumer *yekbar.Consumer[Tx]) error {
	poison, err := middleware.PoisonQueueWithFilter(dead, topic+"_dead", yekbar.IsPermanent)
	if err != nil {
		return err
	}
	router.AddConsumerHandler(consumer.Name(), topic, in, func(msg *message.Message) error {
		_, err := consumer.Process(msg.Context(), &yekbar.Message{ID: msg.UUID, Topic: topic, Payload: msg.Payload})
		return err
	}).AddMiddleware(poison)
	return nil
}

// createDurable creates the consumer of JetStream for natsSubscriber. If the subscriber created
// it, it would also delete it when it stops, and the whole stream would be delivered again.
func createDurable(js nats.JetStreamContext, stream, durable string, lease time.Duration) error {
	_, err := js.AddConsumer(stream, &nats.ConsumerConfig{
		Durable: durable, DeliverGroup: durable, DeliverSubject: "deliver." + stream + "." + durable,
		AckPolicy: nats.AckExplicitPolicy, AckWait: lease,
	})
	return err
}

func natsSubscriber(url, stream, durable string) wmnats.SubscriberConfig {
	return wmnats.SubscriberConfig{
		URL:              url,
		NatsOptions:      []nats.Option{nats.MaxReconnects(-1)},
		QueueGroupPrefix: durable,
		NakDelay:         wmnats.NewStaticDelay(time.Second),
		JetStream: wmnats.JetStreamConfig{
			DurablePrefix: durable,
			// Without ManualAck, the client acknowledges the messages that Watermill drops
			// at a shutdown or a timeout.
			SubscribeOptions: []nats.SubOpt{nats.Bind(stream, durable), nats.ManualAck()},
		},
	}
}

func redisSubscriber(client redis.UniversalClient, group string, lease time.Duration) redisstream.SubscriberConfig {
	return redisstream.SubscriberConfig{
		Client:          client,
		ConsumerGroup:   group, // without one, a restart skips messages
		NackResendSleep: time.Second,
		MaxIdleTime:     lease,
		ClaimInterval:   lease / 2,
	}
}
