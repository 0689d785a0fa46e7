package rabbitbroker

import (
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// deaths returns the server's records of how a message was dead-lettered: one for each queue
// and reason.
func deaths(d *amqp.Delivery) (all []amqp.Table) {
	list, _ := d.Headers["x-death"].([]any)
	for _, v := range list {
		if death, ok := v.(amqp.Table); ok {
			all = append(all, death)
		}
	}
	return all
}

// originOf returns the value of yekbar.OriginHeader, or "". It stays the same when a message
// returns from a dead-letter queue, through another exchange and with another key.
func originOf(d *amqp.Delivery) string {
	text := func(v any) string { return string(valueText(v)) }
	exchange := d.Exchange
	key := d.RoutingKey

	// The record of the first death has the exchange and the key of the original publication.
	for _, death := range deaths(d) {
		keys, _ := death["routing-keys"].([]any)
		if len(keys) == 0 {
			continue
		}

		isFirstDeath := text(death["queue"]) == text(d.Headers["x-first-death-queue"]) &&
			text(death["reason"]) == text(d.Headers["x-first-death-reason"])
		if isFirstDeath {
			exchange = text(death["exchange"])
			key = text(keys[0])
		}
	}

	if exchange == "" {
		return ""
	}
	return exchange + "/" + key
}

// ReceivedAt implements broker.Stamped. RabbitMQ tells a time only for a message that returns
// from a dead-letter queue: when its consumers first gave it up. An expiry doesn't count,
// because that is also how a new message is delayed.
func (d *delivery) ReceivedAt() (first time.Time) {
	for _, death := range deaths(&d.msg) {
		at, hasTime := death["time"].(time.Time)
		givenUp := death["reason"] == "rejected" || death["reason"] == "delivery_limit"
		if !hasTime || !givenUp {
			continue
		}

		if first.IsZero() || at.Before(first) {
			first = at
		}
	}
	return first
}
