package rabbitbroker

import (
	"strconv"

	amqp "github.com/rabbitmq/amqp091-go"
)

// A consumer is a subscription of the channel to the queue. The server gives it at most prefetch
// unsettled deliveries.
//
// The functions of this file are for the holder of the source's token.
type consumer struct {
	tag      string
	prefetch int
	messages <-chan amqp.Delivery // from the client library; nil for sourceChannel.fetcher

	// sourceChannel.mu guards these fields.
	unsettled int  // its deliveries in the buffer, and those that Receive has returned
	received  bool // it has received a message
}

// ensureConsumer makes sure that the channel's consumer can serve a Receive with this limit. It
// starts none if cancelling the old consumer has brought messages into the buffer.
func (ch *sourceChannel) ensureConsumer(limit int) error {
	s := ch.source
	current := ch.consumer
	limit = min(limit, s.config.Prefetch)

	if current == nil {
		if s.hasFixedConsumer() {
			return ch.startConsumer(s.fixedPrefetch(limit))
		}
		return ch.startConsumer(limit)
	}

	if s.hasFixedConsumer() {
		return nil
	}
	if limit <= current.prefetch && !ch.prefetchIsFull(current) {
		return nil
	}

	// The prefetch is too small or full, and that of a running consumer can't be changed. A new
	// consumer helps, because the unsettled deliveries of the old one don't count for it.
	if s.config.needsConsumer(s.settings()) {
		return ch.replaceConsumer(limit)
	}
	if err := ch.stopFlow(); err != nil {
		return err
	}
	if ch.hasBuffered() {
		return nil
	}
	return ch.startConsumer(limit)
}

// startConsumer starts a consumer, and makes it the channel's current one.
func (ch *sourceChannel) startConsumer(prefetch int) error {
	config := &ch.source.config
	ch.consumersStarted++
	c := &consumer{tag: "yekbar-" + strconv.Itoa(ch.consumersStarted), prefetch: prefetch}

	err := ch.call(func() (err error) {
		// A prefetch that is not global applies to each consumer that starts after it.
		if err := ch.client.Qos(prefetch, 0 /* bytes */, false /* global */); err != nil {
			return err
		}

		const autoAck, exclusive, noLocal, noWait = false, false, false, false
		c.messages, err = ch.client.Consume(config.Queue, c.tag, autoAck, exclusive, noLocal, noWait, config.consumerArguments(ch.conn.version()))
		return err
	})
	if err != nil {
		return err
	}

	ch.consumer = c
	return nil
}

// prefetchIsFull reports whether the consumer has as many unsettled deliveries as its prefetch.
// The server then sends it no more.
func (ch *sourceChannel) prefetchIsFull(c *consumer) bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return c.unsettled >= c.prefetch
}

// prefetchIsTooLarge reports whether the prefetch is more than twice the number of messages that
// the caller of Receive holds and asks for. The server would keep filling it with unwanted messages.
func (ch *sourceChannel) prefetchIsTooLarge(limit int) bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()

	c := ch.consumer
	if c == nil || ch.source.hasFixedConsumer() {
		return false
	}

	// The buffer can also have deliveries of earlier consumers, so the difference can be negative.
	handedOut := max(0, c.unsettled-len(ch.buffer))
	return c.prefetch/2-handedOut > limit
}

// stopFlow stops the flow of messages by cancelling the consumer. If the server might delete a
// queue without consumers, a consumer with a prefetch of one stays.
func (ch *sourceChannel) stopFlow() error {
	s := ch.source
	current := ch.consumer

	switch {
	case current == nil:
		return nil
	case !s.config.needsConsumer(s.settings()):
		ch.consumer = nil
		return ch.cancelConsumer(current)
	case current.prefetch > 1:
		return ch.replaceConsumer(1)
	default:
		return nil
	}
}

// replaceConsumer starts the new consumer first, so that the queue always has one.
func (ch *sourceChannel) replaceConsumer(prefetch int) error {
	old := ch.consumer
	if err := ch.startConsumer(prefetch); err != nil {
		return err
	}
	return ch.cancelConsumer(old)
}

// cancelConsumer ends a consumer. Its unsettled deliveries can still be settled.
func (ch *sourceChannel) cancelConsumer(c *consumer) error {
	err := ch.call(func() error { return ch.client.Cancel(c.tag, false /* noWait */) })
	if err != nil {
		return err
	}

	// The client library hands over the messages that the server had already sent, and then closes
	// c.messages. If nobody read them, they would stay unsettled for as long as the channel lasts.
	for m := range c.messages {
		ch.addToBuffer(c, m)
	}
	return nil
}
