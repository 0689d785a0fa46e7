package rabbitbroker

import (
	"context"

	amqp "github.com/rabbitmq/amqp091-go"
)

// HasWaiting reports whether the queue has messages that no consumer has got yet. Timers wait
// for those. It returns true if the server doesn't answer, and false if the user may not ask.
func (s *Source) HasWaiting(ctx context.Context) bool {
	isEmpty := askAside(ctx, s, func(conn *connection) bool {
		var queue amqp.Queue
		err := conn.onChannel(func(ch *amqp.Channel) (err error) {
			queue, err = ch.QueueDeclarePassive(s.config.Queue, true, false, false, false, nil)
			return err
		})
		return (err == nil && queue.Messages == 0) || replyCode(err) == amqp.AccessRefused
	})
	return !isEmpty
}
