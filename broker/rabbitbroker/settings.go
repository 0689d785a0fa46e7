package rabbitbroker

import (
	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	// defaultDeliveryLimit is RabbitMQ's default for quorum queues since 4.0.
	// Earlier releases have no limit by default.
	defaultDeliveryLimit = 20
	// unreachableLimit is declared for a queue that must have no delivery limit.
	// RabbitMQ 4 has -1 for that, but 3.x takes -1 for a limit, and drops a message
	// when it first comes back. Without any limit, a queue gets 20 from an upgrade.
	unreachableLimit = 1_000_000_000
)

// queueSettings are what AMQP tells about a queue. Its policies are not among them.
type queueSettings struct {
	major, minor int // the server's version
	args         amqp.Table
	temporary    bool // the queue is transient or auto-delete
	unread       bool // the server didn't tell: args has only the configured type
}

// readSettings finds out the settings of an existing queue, by declaring it. That
// changes nothing.
func (conn *connection) readSettings(c *SourceConfig) (q queueSettings, err error) {
	q.major, q.minor = conn.version()
	guess := c.queueArguments(q.major, q.minor)
	// The queue may have been deleted just now. The server creates none with this
	// argument of streams, and ignores it for a queue that exists.
	guess[amqp.StreamMaxAgeArg] = "never"
	q.args, err = conn.declare("queue", guess, c.declareQueue, func(d difference) bool {
		q.temporary = d.argument == "durable" || d.argument == "auto_delete"
		return true
	})
	switch {
	case err == nil:
	case conn.isLost():
		return q, err
	case q.temporary:
		q.args = amqp.Table{amqp.QueueTypeArg: string(Classic)} // no other type can be
	default:
		return c.unreadSettings(q.major, q.minor), nil
	}
	return q, nil
}

// unreadSettings returns the settings to assume if the server tells none.
func (c *SourceConfig) unreadSettings(major, minor int) queueSettings {
	return queueSettings{major: major, minor: minor, args: amqp.Table{amqp.QueueTypeArg: string(c.Type)}, unread: true}
}

func (q queueSettings) isQuorum() bool { return q.args[amqp.QueueTypeArg] == string(Quorum) }

// limitArgument returns the queue's x-delivery-limit, or NoLimit if it has none
// that a message can reach.
func (q queueSettings) limitArgument() int {
	n, ok := wholeNumber(q.args[argDeliveryLimit])
	switch {
	case !ok, n >= unreachableLimit, n < 0 && q.major >= 4:
		return NoLimit
	case n < 0:
		return 0 // see unreachableLimit
	}
	return n
}

// deliveryLimit returns how often the server delivers a message again, or NoLimit.
// Without Ensure, DeliveryLimit says what a policy sets. The server takes the lower one
// of policy and argument.
func (c *SourceConfig) deliveryLimit(q queueSettings) int {
	limit, policy := q.limitArgument(), c.DeliveryLimit
	if c.Ensure {
		policy = 0
	}
	switch {
	case !q.isQuorum():
		return NoLimit
	case policy > 0 && policy < unreachableLimit && (limit == NoLimit || policy < limit):
		return policy
	case policy == 0 && q.args[argDeliveryLimit] == nil && q.major >= 4:
		return defaultDeliveryLimit
	}
	return limit
}

// keepsDeadLetters reports whether the queue keeps a message that it gives up until
// another queue has it. By default the server sends dead letters at most once.
func (q queueSettings) keepsDeadLetters() bool {
	return q.isQuorum() && atLeast(q.major, q.minor, 3, 10) && q.args[argDeadLetterExchange] != nil &&
		q.args[argDeadLetterStrategy] == atLeastOnce && q.args[amqp.QueueOverflowArg] == amqp.QueueOverflowRejectPublish
}

func hasLengthLimit(args map[string]any) bool {
	return args[amqp.QueueMaxLenArg] != nil || args[amqp.QueueMaxLenBytesArg] != nil
}
