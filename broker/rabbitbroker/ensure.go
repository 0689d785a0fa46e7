package rabbitbroker

import (
	"context"
	"fmt"
	"slices"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
)

// Arguments of a queue that the client library has no names for.
const (
	argDeliveryLimit      = "x-delivery-limit"
	argDeadLetterExchange = "x-dead-letter-exchange"
	argDeadLetterKey      = "x-dead-letter-routing-key"
	argDeadLetterStrategy = "x-dead-letter-strategy"
)

// atLeastOnce is a value of argDeadLetterStrategy.
const atLeastOnce = "at-least-once"

// EnsureQueue creates the queue that c describes, its exchange and its bindings,
// all durable. It doesn't change what exists. You must create the dead-letter
// exchange and its queues yourself. By default the queue drops no message; see
// SourceConfig.DeliveryLimit.
//
// An existing queue may have other settings. It is an error if its type,
// SingleActive, the dead-letter exchange or one of Arguments differs. Other
// differences are logged to SourceConfig.Logger, and the queue is used as it is.
func EnsureQueue(ctx context.Context, c SourceConfig) error {
	if err := c.Validate(); err != nil {
		return err
	}
	c.setDefaults()
	c.Ensure = true

	conn, err := new(dialer).connect(ctx, &c.Connection, starting)
	if err != nil {
		return err
	}
	defer conn.close(ctx)

	stop := context.AfterFunc(ctx, conn.cut)
	defer stop()
	if _, err := conn.ensureQueue(&c); err != nil {
		return problem(err, starting, "queue %q", c.Queue)
	}
	return nil
}

// countConsumers returns the number of a queue's consumers, or an error if it doesn't exist.
func (conn *connection) countConsumers(queue string) (n int, err error) {
	err = conn.onChannel(func(ch *amqp.Channel) error {
		q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		n = q.Consumers
		return err
	})
	return n, err
}

// onChannel calls ask with a new channel. A channel of its own is needed because
// the server closes it after an error.
func (conn *connection) onChannel(ask func(ch *amqp.Channel) error) error {
	return conn.call(func() error {
		ch, err := conn.client.Channel()
		if err != nil {
			return err
		}
		if err := ask(ch); err != nil {
			return err
		}
		return ch.Close()
	})
}

// ensureQueue creates what c describes, and returns the queue's settings.
func (conn *connection) ensureQueue(c *SourceConfig) (q queueSettings, err error) {
	q.major, q.minor = conn.version()
	asked := c.queueArguments(q.major, q.minor)
	q.args, err = conn.declare("queue", asked, c.declareQueue, func(d difference) bool {
		return asked[d.argument] == nil || c.tolerates(d.argument)
	})
	if err != nil {
		return q, err
	}

	for _, name := range c.unmet(asked, q) {
		c.Logger.Warn("the queue exists and is used as it is, although it differs from the configuration", "queue", c.Queue, "setting", name,
			"has", q.args[name], "asked", asked[name], "change", optionFor(name)+", or the queue with a policy (rabbitmqctl set_policy)")
	}

	if c.Exchange == "" {
		return q, nil
	}

	// The server has the exchanges named amq.* itself.
	if !strings.HasPrefix(c.Exchange, "amq.") {
		_, err := conn.declare("exchange", nil, func(ch *amqp.Channel, args amqp.Table) error {
			const durable, autoDelete, internal, noWait = true, false, false, false
			return ch.ExchangeDeclare(c.Exchange, c.ExchangeType, durable, autoDelete, internal, noWait, args)
		}, func(difference) bool { return true })
		if err != nil {
			return q, fmt.Errorf("exchange %q: %w", c.Exchange, err)
		}
	}

	for _, key := range c.Keys {
		err := conn.onChannel(func(ch *amqp.Channel) error {
			return ch.QueueBind(c.Queue, key, c.Exchange, false /* noWait */, nil)
		})
		if err != nil {
			return q, fmt.Errorf("binding to the exchange %q with the key %q: %w", c.Exchange, key, err)
		}
	}
	return q, nil
}

func (c *SourceConfig) declareQueue(ch *amqp.Channel, args amqp.Table) error {
	const durable, autoDelete, exclusive, noWait = true, false, false, false
	_, err := ch.QueueDeclare(c.Queue, durable, autoDelete, exclusive, noWait, args)
	return err
}

// tolerates reports whether an existing queue may have another value for an
// argument. The delivery limit is one of them, because the worker compares the
// actual limit with its own.
func (c *SourceConfig) tolerates(argument string) bool {
	if _, asked := c.Arguments[argument]; asked {
		return false
	}
	return slices.Contains([]string{argDeliveryLimit, amqp.ConsumerTimeoutArg, argDeadLetterStrategy, amqp.QueueOverflowArg}, argument)
}

// unmet returns the arguments that the configuration asks for and the queue doesn't
// have. It leaves out defaults, which Source.Risks reports, and the timeout: on
// servers that compare it, the consumer's own takes precedence.
func (c *SourceConfig) unmet(asked amqp.Table, q queueSettings) (names []string) {
	limit := c.deliveryLimit(q)
	wantsOtherLimit := c.DeliveryLimit != 0 && c.DeliveryLimit != limit
	if wantsOtherLimit && q.args[argDeliveryLimit] != asked[argDeliveryLimit] {
		names = append(names, argDeliveryLimit)
	}

	for _, name := range []string{argDeadLetterStrategy, amqp.QueueOverflowArg} {
		if c.DeadLetterExchange != "" && asked[name] != nil && q.args[name] != asked[name] {
			names = append(names, name)
		}
	}
	return names
}

// queueArguments returns the arguments of the queue for a server of the given
// version.
func (c *SourceConfig) queueArguments(major, minor int) amqp.Table {
	args := amqp.Table{amqp.QueueTypeArg: string(c.Type)}
	if c.SingleActive {
		args[amqp.SingleActiveConsumerArg] = true
	}

	switch {
	case c.Type != Quorum:
		// Only quorum queues have a delivery limit.
	case c.DeliveryLimit > 0:
		args[argDeliveryLimit] = int64(c.DeliveryLimit)
	case c.DeliveryLimit == NoLimit, c.DeadLetterExchange == "":
		args[argDeliveryLimit] = int64(unreachableLimit)
	}

	// By default, a full queue drops its oldest messages.
	if hasLengthLimit(c.Arguments) {
		args[amqp.QueueOverflowArg] = amqp.QueueOverflowRejectPublish
	}

	// A queue can have its own timeout since RabbitMQ 3.12. Since 4.3 a classic queue can't.
	canHaveTimeout := atLeast(major, minor, 3, 12) && (c.Type == Quorum || !atLeast(major, minor, 4, 3))
	if c.hasAckTimeout() && canHaveTimeout {
		args[amqp.ConsumerTimeoutArg] = c.AckTimeout.Milliseconds()
	}

	if c.DeadLetterExchange != "" {
		args[argDeadLetterExchange] = c.DeadLetterExchange
		if c.DeadLetterKey != "" {
			args[argDeadLetterKey] = c.DeadLetterKey
		}
		if c.Type == Quorum {
			args[argDeadLetterStrategy] = atLeastOnce
			args[amqp.QueueOverflowArg] = amqp.QueueOverflowRejectPublish
		}
	}

	for name, v := range c.Arguments {
		args[name] = v
	}
	return args
}

// hasAckTimeout reports whether AckTimeout differs from the server's default.
func (c *SourceConfig) hasAckTimeout() bool {
	return c.AckTimeout > 0 && c.AckTimeout != defaultAckTimeout
}

// consumerArguments returns the arguments of a consumer. Since 4.3 the timeout of a
// consumer takes precedence over the queue's.
func (c *SourceConfig) consumerArguments(major, minor int) amqp.Table {
	if c.Type != Quorum || !c.hasAckTimeout() || !atLeast(major, minor, 4, 3) {
		return nil
	}
	return amqp.Table{amqp.ConsumerTimeoutArg: c.AckTimeout.Milliseconds()}
}

// atLeast reports whether a version is not older than the wanted one.
func atLeast(major, minor, wantMajor, wantMinor int) bool {
	return major > wantMajor || (major == wantMajor && minor >= wantMinor)
}
