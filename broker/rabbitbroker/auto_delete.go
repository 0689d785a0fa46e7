package rabbitbroker

import (
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/broker"
)

// The server deletes an auto-delete queue, with its messages, when its last consumer ends. So
// the source fetches from such a queue with basic.get, and never becomes its first consumer.
// Where it can't do that, it keeps a consumer until it is closed.

// fetchEvery is the pause between two looks into an empty auto-delete queue.
const fetchEvery = 100 * time.Millisecond

// needsConsumer reports whether the queue may be deleted if the source cancels its consumer.
func (c *SourceConfig) needsConsumer(q queueSettings) bool {
	// A consumer keeps a queue from expiring (x-expires). But the server ends an idle source's
	// consumer after AckTimeout, so that consumer doesn't help against a later expiry.
	expiryMillis, expires := wholeNumber(q.args[amqp.QueueTTLArg])
	expiresSoon := expires && (c.AckTimeout == NoLimit || int64(expiryMillis) <= c.AckTimeout.Milliseconds())

	return q.autoDelete || q.mayAutoDelete || expiresSoon
}

// askAutoDelete is Source.ask for an auto-delete queue.
func (ch *sourceChannel) askAutoDelete(limit int) (askAgainIn time.Duration, err error) {
	s := ch.source
	if ch.fetcher != nil {
		return fetchEvery, ch.fetch(limit)
	}

	// If the queue has consumers, the server deletes it when they leave. Only a consumer of this
	// source can prevent that.
	others, err := ch.conn.countConsumers(s.config.Queue)
	if err != nil {
		return 0, err
	}
	if others > 0 {
		return 0, ch.ensureConsumer(limit)
	}

	// A single active consumer doesn't apply to basic.get, so only the order lock keeps the order.
	if s.needsOrder() {
		if err := ch.tryLock(); err != nil {
			return 0, err
		}
		if ch.orderLock == lockBusy {
			return standbyPause(), nil
		}

		// Without the lock, a real consumer still keeps the order if the queue has
		// x-single-active-consumer. Otherwise the source fetches without the lock.
		if ch.orderLock == lockForbidden && s.settings().singleActive() {
			return 0, ch.ensureConsumer(limit)
		}
		s.order.unlocked.Store(ch.orderLock == lockForbidden)
	}

	ch.fetcher = &consumer{prefetch: s.config.Prefetch}
	return fetchEvery, ch.fetch(limit)
}

// fetch adds up to limit messages of the queue to the buffer, with one request for each.
func (ch *sourceChannel) fetch(limit int) error {
	bytes := 0
	for range limit {
		if bytes >= broker.ReceiveBytes || ch.prefetchIsFull(ch.fetcher) {
			return nil
		}

		var m amqp.Delivery
		var found bool
		err := ch.call(func() (err error) {
			m, found, err = ch.client.Get(ch.source.config.Queue, false /* autoAck */)
			return err
		})
		if err != nil || !found {
			return err
		}

		ch.addToBuffer(ch.fetcher, m)
		bytes += len(m.Body)
	}
	return nil
}
