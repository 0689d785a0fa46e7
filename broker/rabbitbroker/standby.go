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
// Two sources could find the queue free at the same moment. A lock prevents that: an empty
// exclusive queue, which the server deletes with its connection.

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
	lockHeld                // by this channel
	lockBusy                // another source holds it
	lockForbidden           // the server doesn't let this user create it
)

// standbyPause returns the pause between two looks at a queue that is in use. It varies, so
// that sources look at different moments.
func standbyPause() time.Duration {
	return 100*time.Millisecond + rand.N(900*time.Millisecond) //nolint:gosec // no secret
}

// askAlone is Source.ask for a source that must be the only consumer.
func (ch *sourceChannel) askAlone(limit int) (again time.Duration, err error) {
	s := ch.source
	if !s.couldRead { // a standby with wrong rights must fail now, and not at its takeover
		if _, err := ch.conn.askType(s.config.Queue); err != nil {
			return 0, err
		}
	}
	if ch.lock == lockUntried {
		if err := ch.tryLock(); err != nil {
			return 0, err
		}
		if ch.lock == lockForbidden {
			return standbyPause(), nil // processes often start together
		}
	}

	others, err := ch.conn.countConsumers(s.config.Queue)
	switch {
	case replyCode(err) == amqp.AccessRefused: // see Source.readQueue; OrderRisks reports it
		return 0, ch.ensureConsumer(limit)
	case err != nil:
		return 0, err
	case others > 0:
		ch.standBy()
		return standbyPause(), nil
	case ch.lock == lockBusy: // only now, because the server logs each refusal
		return standbyPause(), ch.tryLock()
	case time.Since(ch.strangerLastSeen) < strangerGrace:
		return standbyPause(), nil
	}

	s.order.waitsForStranger.Store(false)
	if err := ch.ensureConsumer(limit); err != nil || ch.lock == lockHeld {
		return 0, err
	}
	return 0, ch.leaveAfterCollision()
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
	if ch.lock == lockHeld {
		ch.strangerLastSeen = time.Now()
		s.order.waitsForStranger.Store(time.Since(ch.standsBySince) > strangerGrace)
	}
}

// tryLock sets ch.lock. A lock that it gets ends with the channel.
func (ch *sourceChannel) tryLock() error {
	name := ch.source.config.Queue + lockSuffix
	if len(name) > maxShortString {
		ch.lock = lockForbidden
		return nil
	}
	err := ch.conn.onChannel(func(c *amqp.Channel) error {
		_, err := c.QueueDeclare(name, false, false, true, false, amqp.Table{amqp.QueueTypeArg: string(Classic)})
		return err
	})

	switch code := replyCode(err); {
	case err == nil:
		ch.lock = lockHeld
		ch.watcher.Go(func() { ch.unlockWhenLost(name) })
	case code == amqp.ResourceLocked:
		ch.lock = lockBusy
	case code == amqp.AccessRefused, code == amqp.PreconditionFailed: // the latter at a limit of queues
		ch.lock = lockForbidden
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
	if err != nil {
		ch.conn.cut() // that ends the lock too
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

	switch {
	case errBefore != nil || errAfter != nil:
	case max(before, after) <= 1:
		return nil
	default:
		ch.source.config.Logger.Warn("another consumer has started at the same moment, so this source gives its messages back and waits; a quorum queue without x-single-active-consumer may change their order",
			"queue", queue, "change", ch.source.config.grantAdvice())
	}
	return ch.call(ch.client.Close)
}
