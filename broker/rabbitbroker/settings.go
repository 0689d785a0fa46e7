package rabbitbroker

import (
	"cmp"
	"maps"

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

// queueSettings are the settings of a queue that AMQP reveals. Its policies are not among them.
type queueSettings struct {
	major, minor  int // the server's version
	args          amqp.Table
	transient     bool // a restart of the server deletes the queue
	autoDelete    bool // the end of its last consumer deletes the queue
	mayAutoDelete bool // the server didn't tell whether it does
	unread        bool // the server didn't tell the arguments: args has only the type
}

// readSettings finds out the settings of an existing queue, by declaring it. That
// changes nothing. queueType is "" if it is unknown.
func (conn *connection) readSettings(c SourceConfig, queueType QueueType) (q queueSettings, err error) {
	q.major, q.minor = conn.version()
	c.Type = cmp.Or(queueType, c.Type)
	declare := func(ch *amqp.Channel, args amqp.Table) error { return q.declare(ch, c.Queue, args) }

	// The server compares durable, then auto_delete, and then the arguments. A refusal names only
	// the first difference, so each of the three may need a round.
	for range 3 {
		q.args, err = conn.declare("queue", onlyExisting(c.queueArguments(q.major, q.minor)), declare, func(difference) bool { return true })
		if err == nil || conn.isLost() {
			return q, err
		}

		// A refusal that names no difference tells nothing about auto_delete.
		d, compared := parseDifference(err, nil)
		q.mayAutoDelete = !compared && queueType != Quorum
		if d.argument != "durable" && d.argument != "auto_delete" {
			break
		}

		q.transient = q.transient || d.argument == "durable"
		q.autoDelete = d.argument == "auto_delete"

		// Only a classic queue can be transient or auto-delete.
		c.Type = Classic
	}

	q.args = amqp.Table{amqp.QueueTypeArg: string(c.Type)}
	q.unread = true
	return q, nil
}

// stillHas reports whether the queue is known to have these settings.
func (conn *connection) stillHas(queue string, q queueSettings) bool {
	if q.unread || q.major != conn.major || q.minor != conn.minor {
		return false
	}
	return conn.onChannel(func(ch *amqp.Channel) error { return q.declare(ch, queue, onlyExisting(q.args)) }) == nil
}

// onlyExisting returns arguments that can't create a queue which was deleted just now. The
// server creates none with this argument of streams, and ignores it for a queue that exists.
func onlyExisting(args amqp.Table) amqp.Table {
	args = maps.Clone(args)
	args[amqp.StreamMaxAgeArg] = "never"
	return args
}

func (q queueSettings) declare(ch *amqp.Channel, queue string, args amqp.Table) error {
	_, err := ch.QueueDeclare(queue, !q.transient, q.autoDelete, false, false, args)
	return err
}

func (q queueSettings) queueType() QueueType {
	name, _ := q.args[amqp.QueueTypeArg].(string)
	return QueueType(name)
}

func (q queueSettings) isQuorum() bool { return q.queueType() == Quorum }

func (q queueSettings) singleActive() bool {
	on, _ := q.args[amqp.SingleActiveConsumerArg].(bool)
	return on
}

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
	if !q.isQuorum() {
		return NoLimit
	}

	limit := q.limitArgument()
	policy := c.DeliveryLimit
	if c.Ensure {
		policy = 0
	}

	policyLimits := policy > 0 && policy < unreachableLimit
	if policyLimits && (limit == NoLimit || policy < limit) {
		return policy
	}

	nothingIsSet := policy == 0 && q.args[argDeliveryLimit] == nil
	if nothingIsSet && q.major >= 4 {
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
