package rabbit_test

import (
	"context"
	"errors"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestOriginAndAge(t *testing.T) {
	t.Parallel()
	server := servers.RabbitMQ(t)
	s := subscribe(t, server, rabbitbroker.SourceConfig{})
	detour := existing(t, server, amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": s.topic}, rabbitbroker.SourceConfig{}).topic
	s.onServer(t, func(ch *amqp.Channel) error {
		return errors.Join(ch.QueueBind(s.topic, s.topic, "amq.direct", false, nil), ch.QueueBind(s.topic, s.topic, "amq.topic", false, nil),
			ch.QueueBind(detour, detour, "amq.direct", false, nil))
	})
	source := s.source(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, c := range []struct {
		exchange, key, expiration, scope string
		rejected                         bool
	}{
		{"", s.topic, "", s.topic, false},
		{"amq.direct", s.topic, "", "amq.direct/" + s.topic, false},
		{"amq.topic", s.topic, "", "amq.topic/" + s.topic, false},
		{"amq.direct", detour, "1", "amq.direct/" + detour, false},
		{"amq.direct", detour, "", "amq.direct/" + detour, true},
	} {
		s.onServer(t, func(ch *amqp.Channel) error {
			if err := ch.PublishWithContext(ctx, c.exchange, c.key, false, false, amqp.Publishing{MessageId: "17", Expiration: c.expiration}); err != nil {
				return err
			}
			if c.rejected {
				await.Success(t, func() error {
					d, _, err := ch.Get(detour, false)
					return errors.Join(err, d.Reject(false)) // fails if there was no message
				})
			}
			ds, err := source.Receive(ctx, 1)
			if err != nil {
				return err
			}
			at := ds[0].(broker.Stamped).ReceivedAt()
			if m, err := ds[0].Message(); err != nil || m.Topic != s.topic || yekbar.ScopeOrigin(m) != c.scope || at.IsZero() == c.rejected {
				t.Errorf("%+v: got %+v of %v, and %v", c, m, at, err)
			}
			return ds[0].Ack(ctx)
		})
	}
}
