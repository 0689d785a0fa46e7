package brokers

import (
	"errors"

	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/yekbar-go/yekbar/broker/redisbroker"
)

// explainMissing is for a URL with ensure=true that was opened without it. The adapter would
// advise that option. It returns other errors unchanged.
func (b *Broker) explainMissing(err error) error {
	var what string
	var refused *amqp.Error
	switch {
	case errors.Is(err, jetstream.ErrStreamNotFound) && b.url.Has("stream_subjects"):
		what = "the stream doesn't exist"
	case errors.Is(err, jetstream.ErrConsumerNotFound):
		what = "the durable consumer doesn't exist"
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		what = "a topic doesn't exist"
	case errors.Is(err, redisbroker.ErrNoGroup):
		what = "the stream or its group doesn't exist"
	case errors.As(err, &refused) && refused.Code == amqp.NotFound:
		what = "no queue has that name, or its node is down"
	default:
		return err
	}
	return errors.New(b.label + ": " + what + ". This command creates nothing: start or restart the service, which creates it")
}
