package rabbitbroker

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/broker"
)

// Risks implements broker.Examined. It returns the settings with which the server
// drops messages of the queue, as the source last found them.
//
// AMQP tells a queue's arguments only to a user who may configure the queue, and its
// policies to nobody. So a policy may remove a risk that is reported, or add one that
// is not.
func (s *Source) Risks(ctx context.Context) ([]broker.Risk, error) {
	c := &s.config
	risks := c.risks(s.settings())
	if c.Exchange == "" {
		return risks, nil
	}

	// AMQP doesn't show bindings. But without the exchange there are none.
	missing := askAside(ctx, s, func(conn *connection) bool {
		err := conn.onChannel(func(ch *amqp.Channel) error {
			return ch.ExchangeDeclarePassive(c.Exchange, c.ExchangeType, true, false, false, false, nil)
		})
		return replyCode(err) == amqp.NotFound
	})
	if missing {
		risks = append(risks, broker.Risk{
			Text: fmt.Sprintf("the exchange %q doesn't exist, so the queue %q gets none of its messages", c.Exchange, c.Queue),
			Mend: "correct exchange (SourceConfig.Exchange), or create the exchange and its bindings; a start with ensure=true does that",
		})
	}
	return risks, nil
}

// askAside asks the server without the source's token, which Receive may hold for long. It
// returns the zero value if ctx ends first.
func askAside[T any](ctx context.Context, s *Source, ask func(*connection) T) (answer T) {
	answered := make(chan T, 1)

	// Nobody waits for this goroutine. It ends within callTimeout, or with the connection.
	go func() { answered <- ask(s.lastConn.Load()) }()

	select {
	case answer = <-answered:
	case <-ctx.Done():
	}
	return answer
}

// IsInherent implements broker.Inherent. Settings that a user may not read can well be right,
// so a worker only logs that it can't check them.
func (s *Source) IsInherent(r broker.Risk) bool {
	return r == s.config.unreadRisk() || r == s.config.unreadOrderRisk()
}

func (c *SourceConfig) unreadRisk() broker.Risk {
	return broker.Risk{
		Text: fmt.Sprintf("the settings of the queue %q can't be read. If it is auto-delete, it is deleted with its messages when the last active worker stops or loses its connection. A worker that stands by to keep the order doesn't prevent that", c.Queue),
		Mend: "check it with rabbitmqctl list_queues name durable auto_delete arguments, or give the user the right to configure the queue",
	}
}

// recreate says how to change a queue's settings without losing its messages.
const recreate = "A queue's settings can't be changed, so stop its publishers, let the workers empty it, delete it, and create it again with its bindings"

// risks returns how the queue can lose messages.
func (c *SourceConfig) risks(q queueSettings) (risks []broker.Risk) {
	add := func(mend, format string, args ...any) {
		risks = append(risks, broker.Risk{Text: fmt.Sprintf("the queue %q ", c.Queue) + fmt.Sprintf(format, args...), Mend: mend})
	}

	if q.mayAutoDelete {
		risks = append(risks, c.unreadRisk())
	}
	if q.transient {
		add("use a durable queue. "+recreate, "is transient: it is deleted with its messages when the server restarts")
	}
	if q.autoDelete {
		add("use a durable queue without auto-delete. "+recreate,
			"is auto-delete: it is deleted with its messages when its last consumer ends. While it has none, workers fetch one message at a time, which is slower")
	}
	if ms, ok := wholeNumber(q.args[amqp.QueueTTLArg]); ok {
		add("use a queue without x-expires. "+recreate,
			"is deleted with its messages if no worker asks for messages for %d ms (x-expires), for example during an outage of the database", ms)
	}

	// The other risks are about single messages, which a dead-letter queue can keep.
	if q.keepsDeadLetters() {
		return risks
	}
	drops := "drops"
	if q.args[argDeadLetterExchange] != nil {
		drops = "dead-letters at most once, and so may lose,"
	}

	if limit := c.deliveryLimit(q); limit != NoLimit {
		origin := "its x-delivery-limit"
		mend := "a policy can't raise x-delivery-limit. " + recreate + ". A source without the option delivery_limit creates it without a limit"
		if limit != q.limitArgument() {
			origin = "delivery_limit says so"
			if c.Ensure || c.DeliveryLimit == 0 {
				origin = "assumed: the default of RabbitMQ 4; a policy that changes it can't be seen"
			}
			mend = c.setPolicy(fmt.Sprintf(`{"delivery-limit":%d}`, unreachableLimit)) + ". Then open the source with delivery_limit=none and without ensure=true"
		}
		if q.unread {
			origin += "; the queue's arguments can't be read, which needs the right to configure it and a name of less than 100 bytes"
		}
		add(mend, "%s a message after %d deliveries (%s). Each crash, lost connection and acknowledgement timeout counts for every prefetched message",
			drops, limit+1, origin)
	}

	if ms, ok := wholeNumber(q.args[amqp.QueueMessageTTLArg]); ok {
		add("use a queue without x-message-ttl. "+recreate, "%s a message that has waited for %d ms (x-message-ttl)", drops, ms)
	}

	overflow := q.args[amqp.QueueOverflowArg]
	refusesWhenFull := overflow == amqp.QueueOverflowRejectPublish || overflow == amqp.QueueOverflowRejectPublishDLX
	if hasLengthLimit(q.args) && !refusesWhenFull {
		mend := "use a queue with x-overflow=reject-publish. " + recreate
		if overflow == nil {
			mend += ". A policy also stops the loss, but it can't be seen, so this warning stays. For that, " + c.setPolicy(`{"overflow":"reject-publish"}`)
		}
		add(mend, "%s its oldest messages when it is full, unless a policy changes its overflow", drops)
	}
	return risks
}

// setPolicy returns the command that gives the queue a policy.
func (c *SourceConfig) setPolicy(definition string) string {
	quote := func(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
	return fmt.Sprintf("run: rabbitmqctl set_policy -p %s --apply-to queues %s %s %s . "+
		"Only one policy applies to a queue: if it has one (rabbitmqctl list_queues name policy), add the key to that one",
		quote(c.Connection.VHost), quote("yekbar-"+c.Queue), quote("^"+regexp.QuoteMeta(c.Queue)+"$"), quote(definition))
}
