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
// The server ends an idle source's consumer after AckTimeout, so that consumer doesn't help
// against a later expiry.
func (c *SourceConfig) needsConsumer(q queueSettings) bool {
	ms, expires := wholeNumber(q.args[amqp.QueueTTLArg])
	expiresSoon := expires && (c.AckTimeout == NoLimit || int64(ms) <= c.AckTimeout.Milliseconds())
	return q.autoDelete || q.mayAutoDelete || expiresSoon
}

// askAutoDelete is Source.ask for an auto-delete queue.
func (ch *sourceChannel) askAutoDelete(limit int) (again time.Duration, err error) {
	if ch.fetcher != nil {
		return fetchEvery, ch.fetch(limit)
	}

	others, err := ch.conn.countConsumers(ch.source.config.Queue)
	if err != nil {
		return 0, err
	}
	if others > 0 { // without this consumer, the queue would end with theirs
		return 0, ch.ensureConsumer(limit)
	}

	// A single active consumer doesn't apply to basic.get, so only the lock keeps the order.
	if ch.source.needsOrder() {
		if err := ch.tryLock(); err != nil {
			return 0, err
		}
		if ch.lock == lockBusy {
			return standbyPause(), nil
		}
		if ch.lock == lockForbidden && ch.source.settings().singleActive() {
			return 0, ch.ensureConsumer(limit)
		}
		ch.source.order.unlocked.Store(ch.lock == lockForbidden)
	}
	ch.fetcher = &consumer{prefetch: ch.source.config.Prefetch}
	return fetchEvery, ch.fetch(limit)
}

// fetch adds up to limit messages of the queue to ready, one request for each.
func (ch *sourceChannel) fetch(limit int) error {
	for bytes := 0; limit > 0 && bytes < broker.ReceiveBytes && !ch.exhausted(ch.fetcher); limit-- {
		var m amqp.Delivery
		var found bool
		err := ch.call(func() (err error) {
			m, found, err = ch.client.Get(ch.source.config.Queue, false)
			return err
		})
		if err != nil || !found {
			return err
		}
		ch.deliver(ch.fetcher, m)
		bytes += len(m.Body)
	}
	return nil
}
