package rabbitbroker

import (
	"math/rand/v2"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// A queue without x-single-active-consumer delivers to all its consumers at once. A source that
// must keep the order therefore stands by until the queue has no consumer. An exclusive consumer
// wouldn't do: quorum queues ignore that flag.
//
// Two sources could find the queue free at the same moment. The order lock prevents that. It is an
// empty exclusive queue, which the server deletes with its connection.

const (
	lockSuffix = ".yekbar-lock"
	// strangerGrace is how long the source waits after a consumer without the lock has left. That
	// consumer may still be handling its last messages. The same time passes before it is reported.
	strangerGrace = 3 * time.Second
	// collisionWindow is how long a source without the lock looks for a simultaneous start.
	collisionWindow = 250 * time.Millisecond
)

type lockState uint8

const (
	lockUntried   lockState = iota
	lockHeld                // this channel holds the order lock
	lockBusy                // another source holds it
	lockForbidden           // the server doesn't let this user create it
)

// standbyPause returns the pause between two looks at a queue that is in use. It varies, so
// that sources look at different moments.
func standbyPause() time.Duration {
	return 100*time.Millisecond + rand.N(900*time.Millisecond) //nolint:gosec // no secret
}

// askAlone is Source.ask for a source that must be the only consumer.
func (ch *sourceChannel) askAlone(limit int) (askAgainIn time.Duration, err error) {
	s := ch.source

	// askType needs the right to read the queue. A source without that right must fail at its
	// start, and not much later, when it should take over.
	if !s.couldRead {
		if _, err := ch.conn.askType(s.config.Queue); err != nil {
			return 0, err
		}
	}

	if ch.orderLock == lockUntried {
		if err := ch.tryLock(); err != nil {
			return 0, err
		}

		// Processes often start together. Without the lock, a random pause keeps them apart.
		if ch.orderLock == lockForbidden {
			return standbyPause(), nil
		}
	}

	others, err := ch.conn.countConsumers(s.config.Queue)
	switch {
	case replyCode(err) == amqp.AccessRefused:
		// Some servers don't let this user count; see Source.readQueue. The source then consumes
		// without that check, and with SingleActive, OrderRisks reports the risk.
		return 0, ch.ensureConsumer(limit)

	case err != nil:
		return 0, err

	case others > 0:
		ch.standBy()
		return standbyPause(), nil

	case ch.orderLock == lockBusy:
		// The server logs each refusal. So the source tries again only when the queue is free.
		return standbyPause(), ch.tryLock()

	case time.Since(ch.strangerLastSeen) < strangerGrace:
		return standbyPause(), nil
	}

	s.order.waitsForStranger.Store(false)
	if err := ch.ensureConsumer(limit); err != nil {
		return 0, err
	}

	// Without the lock, another source may have found the queue free at the same moment.
	if ch.orderLock != lockHeld {
		return 0, ch.leaveAfterCollision()
	}
	return 0, nil
}

// standBy notes that the queue has another consumer.
func (ch *sourceChannel) standBy() {
	s := ch.source
	if ch.standsBySince.IsZero() {
		ch.standsBySince = time.Now()
		s.config.Logger.Info("the queue has another consumer; to keep the order, this source waits until it has left", "queue", s.config.Queue)

		// Only a consumer keeps an auto-delete queue. But on a queue without a single active
		// consumer it would change the order, and this user can't tell the two apart.
		if s.settings().mayAutoDelete {
			s.config.Logger.Warn("the queue's settings can't be read. If it is auto-delete, it is deleted with its messages when that consumer leaves",
				"queue", s.config.Queue, "change", s.config.grantAdvice()+", and restart this process first")
		}
	}

	// If this source holds the lock, the other consumer doesn't. So it is a stranger.
	if ch.orderLock == lockHeld {
		ch.strangerLastSeen = time.Now()
		s.order.waitsForStranger.Store(time.Since(ch.standsBySince) > strangerGrace)
	}
}

// tryLock tries to take the order lock, and records the result in ch.orderLock. The lock is
// released when the channel ends.
func (ch *sourceChannel) tryLock() error {
	name := ch.source.config.Queue + lockSuffix
	if len(name) > maxShortString {
		ch.orderLock = lockForbidden
		return nil
	}

	err := ch.conn.onChannel(func(c *amqp.Channel) error {
		const durable, autoDelete, exclusive, noWait = false, false, true, false
		_, err := c.QueueDeclare(name, durable, autoDelete, exclusive, noWait, amqp.Table{amqp.QueueTypeArg: string(Classic)})
		return err
	})

	switch code := replyCode(err); {
	case err == nil:
		ch.orderLock = lockHeld
		ch.watcher.Go(func() { ch.unlockWhenLost(name) })
	case code == amqp.ResourceLocked:
		ch.orderLock = lockBusy
	case code == amqp.AccessRefused, code == amqp.PreconditionFailed:
		// PreconditionFailed means that a limit on the number of queues is reached.
		ch.orderLock = lockForbidden
	default:
		return err
	}
	return nil
}

// unlockWhenLost lets another source take over if only the channel ends, as after the
// acknowledgement timeout.
func (ch *sourceChannel) unlockWhenLost(name string) {
	<-ch.lost

	err := ch.conn.onChannel(func(c *amqp.Channel) error {
		_, err := c.QueueDelete(name, false, false, false)
		return err
	})

	// The server deletes an exclusive queue with its connection, so this releases the lock too.
	if err != nil {
		ch.conn.cut()
	}
}

// leaveAfterCollision closes the channel if another consumer has started at the same moment.
// No message has been handed out yet. Both sources wait equally long, so the earlier one gives
// its messages back first, which a quorum queue needs for their order.
func (ch *sourceChannel) leaveAfterCollision() error {
	queue := ch.source.config.Queue
	before, errBefore := ch.conn.countConsumers(queue)
	select {
	case <-time.After(collisionWindow):
	case <-ch.lost:
	}
	after, errAfter := ch.conn.countConsumers(queue)

	// If counting has failed, a collision can't be ruled out. The channel is closed then too.
	if counted := errBefore == nil && errAfter == nil; counted {
		if max(before, after) <= 1 {
			return nil
		}
		ch.source.config.Logger.Warn("another consumer has started at the same moment, so this source gives its messages back and waits; a quorum queue without x-single-active-consumer may change their order",
			"queue", queue, "change", ch.source.config.grantAdvice())
	}
	return ch.call(ch.client.Close)
}
