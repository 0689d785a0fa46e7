package rabbitbroker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// fullPause is how long to wait before publishing to a full queue or server again.
const fullPause = time.Second

// errNotStored is returned when the server answers with a negative confirmation.
var errNotStored = waitForRoom("the server refused the message, because a queue is full (x-overflow) or can't store it; let its consumers catch up, or raise its limit")

// A noRoomError is an outage of a server that can be reached.
type noRoomError string

func (e noRoomError) Error() string { return string(e) }

func (noRoomError) Unwrap() error { return broker.ErrOutage }

// waitForRoom returns an outage that asks for a pause. Without the pause, a relay would blame a
// message that is refused while others still fit.
func waitForRoom(why string) error { return yekbar.RetryAfter(noRoomError(why), fullPause) }

// A publisherChannel is an AMQP channel of a publisher. The server confirms each message on it.
// A confirmation names its message by the delivery tag, which counts the channel's messages from 1.
type publisherChannel struct {
	conn     *connection
	client   *amqp.Channel
	lost     chan struct{} // closed when the channel is gone
	watcher  sync.WaitGroup
	window   chan struct{} // has a value for each unconfirmed message
	sendLock sync.Mutex    // held from reading the next delivery tag until its message is sent

	mu           sync.Mutex
	lossCause    error
	pending      map[uint64]*pendingMessage // by delivery tag
	firstTag     uint64                     // no pending message has a lower tag
	lastTag      uint64                     // no pending message has a higher tag
	waitingSince time.Time                  // since when the channel waits for the next confirmation
}

// A pendingMessage was sent and is not confirmed.
type pendingMessage struct {
	key     string // the routing key
	message *amqp.Publishing
	done    chan struct{} // closed when the confirmation has come, positive or negative

	// watch sets these fields. Others may read them once done is closed.
	returned *amqp.Return // set if no queue received the message
	stored   bool         // the confirmation was positive
}

// openPublisherChannel opens a channel on which at most window messages are
// unconfirmed.
func openPublisherChannel(conn *connection, window int) (*publisherChannel, error) {
	ch := &publisherChannel{
		conn:     conn,
		lost:     make(chan struct{}),
		window:   make(chan struct{}, window),
		pending:  map[uint64]*pendingMessage{},
		firstTag: 1,
	}

	err := conn.call(func() (err error) {
		ch.client, err = conn.client.Channel()
		if err != nil {
			return err
		}
		return ch.client.Confirm(false /* noWait */)
	})
	if err != nil {
		return nil, err
	}

	// The server first returns an unroutable message, and then confirms it positively. watch must
	// see the two events in that order, or the message would count as sent. So returns and confirms
	// have no buffers: the client library waits until watch has taken each event.
	closed := ch.client.NotifyClose(make(chan *amqp.Error, 1))
	returns := ch.client.NotifyReturn(make(chan amqp.Return))
	confirms := ch.client.NotifyPublish(make(chan amqp.Confirmation))
	ch.watcher.Go(func() { ch.watch(closed, returns, confirms) })
	return ch, nil
}

// watch reads the events of the client library until the channel has ended. It must never wait
// for long: the library drops an event that nobody takes within 5 s.
func (ch *publisherChannel) watch(closed chan *amqp.Error, returns chan amqp.Return, confirms chan amqp.Confirmation) {
	defer close(ch.lost)

	for closed != nil || returns != nil || confirms != nil {
		select {
		case err, ok := <-closed:
			if !ok {
				closed = nil
				continue
			}
			ch.mu.Lock()
			ch.lossCause = err
			ch.mu.Unlock()

		case returned, ok := <-returns:
			if !ok {
				returns = nil
				continue
			}
			ch.markReturned(&returned)

		case confirmation, ok := <-confirms:
			if !ok {
				confirms = nil
				continue
			}
			ch.markConfirmed(confirmation)
		}
	}
}

// markReturned marks the message that the server has returned. A return has no delivery tag. So
// this takes the first pending message with the same content and headers, because the server
// answers in order.
func (ch *publisherChannel) markReturned(returned *amqp.Return) {
	ch.mu.Lock()
	defer ch.mu.Unlock()

	var similar []*pendingMessage
	for tag := ch.firstTag; tag <= ch.lastTag; tag++ {
		pending := ch.pending[tag]
		if pending == nil || pending.returned != nil || !pending.resembles(returned) {
			continue
		}

		// An exchange can route by headers. So of two messages that differ only in their headers,
		// it may return just the second.
		if maps.EqualFunc(pending.message.Headers, returned.Headers, reflect.DeepEqual) {
			pending.returned = returned
			return
		}
		similar = append(similar, pending)
	}

	// The server has added or changed a header. Usually only one message is similar. If several are,
	// none may count as sent: a second try is harmless, but a wrong guess would lose a message.
	for _, pending := range similar {
		pending.returned = returned
	}
}

// resembles reports whether a returned message has this message's routing key, ID and payload.
func (p *pendingMessage) resembles(returned *amqp.Return) bool {
	return p.key == returned.RoutingKey &&
		p.message.MessageId == returned.MessageId &&
		bytes.Equal(p.message.Body, returned.Body)
}

// markConfirmed ends the wait for a message, and frees its place in the window.
func (ch *publisherChannel) markConfirmed(confirmation amqp.Confirmation) {
	ch.mu.Lock()
	pending := ch.pending[confirmation.DeliveryTag]
	delete(ch.pending, confirmation.DeliveryTag)
	ch.waitingSince = time.Now()
	for ch.firstTag <= ch.lastTag && ch.pending[ch.firstTag] == nil {
		ch.firstTag++
	}
	ch.mu.Unlock()

	if pending == nil {
		return
	}

	pending.stored = confirmation.Ack
	close(pending.done)
	<-ch.window
}

// stalledFor reports whether the server has confirmed none of the pending messages for about as
// long as limit. A server that has blocked the connection is not stalled: it has given a reason.
func (ch *publisherChannel) stalledFor(limit time.Duration) bool {
	if ch.conn.blockedReason() != "" {
		return false
	}

	ch.mu.Lock()
	defer ch.mu.Unlock()

	// A caller's own timeout may equal limit, and it starts before the message is sent. So that
	// call gives up a little too early. With the margin, the next call finds the channel stalled.
	const margin = time.Second
	overdue := time.Since(ch.waitingSince) - (limit - margin)
	if len(ch.pending) == 0 || overdue <= 0 {
		return false
	}

	// A large message may still be on its way.
	for _, pending := range ch.pending {
		if overdue <= adapter.TransferTime(len(pending.message.Body)) {
			return false
		}
	}
	return true
}

// close closes the channel. ch may be nil.
func (ch *publisherChannel) close() {
	if ch == nil {
		return
	}

	// This fails only if the connection is gone, and the channel with it.
	_ = ch.conn.call(ch.client.Close)
	ch.watcher.Wait()
}

func (ch *publisherChannel) isLost() bool {
	select {
	case <-ch.lost:
		return true
	default:
		return ch.client.IsClosed()
	}
}

// lossError waits until the channel is gone, and says why it is.
func (ch *publisherChannel) lossError() error {
	<-ch.lost

	ch.mu.Lock()
	defer ch.mu.Unlock()
	if ch.lossCause != nil {
		return ch.lossCause
	}
	return fmt.Errorf("%w: the channel is gone", broker.ErrOutage)
}

// unconfirmedError is lossError for a message that was sent. It may be the reason why the server
// has ended the connection.
func (ch *publisherChannel) unconfirmedError() error {
	err := ch.lossError()

	code := replyCode(err)
	withoutAWord := code == 0 && ch.conn.socket.HungUp()
	if withoutAWord || code == amqp.FrameError || code == amqp.InternalError {
		return fmt.Errorf("%w: %w", broker.ErrHungUp, err)
	}
	return err
}

// timeoutError says that the server didn't confirm in time. The messages of a call share the
// timer. So it makes the timer fire again, or the next message would wait without a limit.
func timeoutError(timeout *time.Timer) error {
	timeout.Reset(0)
	return fmt.Errorf("%w: the server didn't confirm the message in time", broker.ErrOutage)
}

// addBlockedReason adds to an outage why the server accepts no messages.
func (ch *publisherChannel) addBlockedReason(err error) error {
	if reason := ch.conn.blockedReason(); reason != "" && errors.Is(err, broker.ErrOutage) {
		return fmt.Errorf("%w; %w", err, waitForRoom(reason))
	}
	return err
}

// send sends a message as soon as the window has room. It returns an error if the
// message was certainly not sent, or if the channel is gone.
func (ch *publisherChannel) send(ctx context.Context, exchange, key string, m *amqp.Publishing, timeout *time.Timer) (*pendingMessage, error) {
	// During a memory or disk alarm the server doesn't read from this connection.
	if reason := ch.conn.blockedReason(); reason != "" {
		return nil, waitForRoom(reason)
	}

	select {
	case ch.window <- struct{}{}:
	case <-ch.lost:
		return nil, ch.lossError()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case <-timeout.C:
		return nil, ch.addBlockedReason(timeoutError(timeout))
	}

	ch.sendLock.Lock()
	defer ch.sendLock.Unlock()

	// ctx may have ended while another call was writing.
	if ctx.Err() != nil {
		<-ch.window
		return nil, context.Cause(ctx)
	}

	// The message is recorded first, because its confirmation can come before Publish returns.
	pending := &pendingMessage{key: key, message: m, done: make(chan struct{})}
	ch.addPending(ch.client.GetNextPublishSeqNo(), pending)

	// Without mandatory, the server would drop an unroutable message and only confirm it.
	const mandatory, immediate = true, false
	if err := ch.client.Publish(exchange, key, mandatory, immediate, *m); err != nil {
		if errors.Is(err, amqp.ErrClosed) {
			return nil, ch.lossError()
		}

		// A part of the message may have been sent. The server would read the next message as
		// its rest.
		ch.conn.cut()
		return nil, ch.unconfirmedError()
	}
	return pending, nil
}

func (ch *publisherChannel) addPending(tag uint64, pending *pendingMessage) {
	ch.mu.Lock()
	defer ch.mu.Unlock()

	if len(ch.pending) == 0 {
		ch.waitingSince = time.Now()
	}
	ch.pending[tag] = pending
	ch.lastTag = tag
}

// waitForConfirmation waits for the server's answer to a message. It returns nil only if the
// message counts as sent.
func (ch *publisherChannel) waitForConfirmation(ctx context.Context, pending *pendingMessage, timeout *time.Timer) error {
	var err error
	select {
	case <-pending.done:
	case <-ch.lost:
		err = ch.unconfirmedError()
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-timeout.C:
		err = timeoutError(timeout)
	}

	// If several cases were ready, select has chosen any of them. A confirmation counts even then.
	select {
	case <-pending.done:
	default:
		return ch.addBlockedReason(err)
	}

	switch {
	case !pending.stored:
		return errNotStored
	case pending.returned != nil:
		return fmt.Errorf("%w: %s (%d): no queue is bound with its routing key; bind one, or restart the service that creates it", broker.ErrUnroutable, pending.returned.ReplyText, pending.returned.ReplyCode)
	default:
		return nil
	}
}
