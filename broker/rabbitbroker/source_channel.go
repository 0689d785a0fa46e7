package rabbitbroker

import (
	"context"
	"slices"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/broker/adapter"
)

// A sourceChannel is one AMQP channel of a source. A delivery tag is valid only on
// its own channel. So a delivery belongs to its channel and is lost with it.
type sourceChannel struct {
	source   *Source
	conn     *connection
	client   *amqp.Channel
	lost     chan struct{}  // closed when the channel is gone or must not be used any more
	watcher  sync.WaitGroup // counts watch, and the goroutines that clean up after a loss
	callLock sync.Mutex     // held during a call that the server answers
	woken    chan struct{}  // has a value when Receive must look again

	// Only the holder of the source's token may use the fields of this group.
	consumer         *consumer // nil: the server pushes no messages
	consumersStarted int       // gives each consumer a tag of its own
	fetcher          *consumer // counts the deliveries of basic.get; the server doesn't know it
	orderLock        lockState
	standsBySince    time.Time // when the source first found another consumer
	strangerLastSeen time.Time // when it last found another consumer while it held the order lock

	mu     sync.Mutex
	buffer []*delivery // Receive returns these first; sorted by delivery tag
}

// openChannel opens a channel and watches it.
func (s *Source) openChannel(conn *connection) (*sourceChannel, error) {
	ch := &sourceChannel{source: s, conn: conn, lost: make(chan struct{}), woken: make(chan struct{}, 1)}
	err := conn.call(func() (err error) {
		ch.client, err = conn.client.Channel()
		return err
	})
	if err != nil {
		return nil, err
	}

	closed := ch.client.NotifyClose(make(chan *amqp.Error, 1))
	cancelled := ch.client.NotifyCancel(make(chan string))
	ch.watcher.Go(func() { ch.watch(closed, cancelled) })
	return ch, nil
}

// watch reads the events of the client library until the channel has ended. It closes ch.lost.
func (ch *sourceChannel) watch(closed chan *amqp.Error, cancelled chan string) {
	markLost := sync.OnceFunc(func() { close(ch.lost) })
	defer markLost()

	for closed != nil || cancelled != nil {
		select {
		case err, ok := <-closed:
			if !ok {
				closed = nil
				continue
			}
			ch.warnOfTimeout(err)

		case _, ok := <-cancelled:
			if !ok {
				cancelled = nil
				continue
			}

			// The server has cancelled the consumer. It does that when the queue was deleted or its
			// node is gone. Since RabbitMQ 4.3 it also does that after consumer_timeout on a quorum
			// queue, and takes back only the late deliveries. The source gives up the whole channel.
			markLost()

			// Close waits for the server, and watch must go on reading events meanwhile. Close
			// fails only if the connection is gone, and the channel with it.
			ch.watcher.Go(func() { _ = ch.call(ch.client.Close) })
		}
	}
}

// warnOfTimeout logs that the server has closed the channel, if the cause is probably
// consumer_timeout. The server's text says how long that timeout is.
func (ch *sourceChannel) warnOfTimeout(err *amqp.Error) {
	probablyTimeout := err.Server && err.Code == amqp.PreconditionFailed
	if !probablyTimeout {
		return
	}

	// If the whole process was frozen, the worker has logged that as the cause.
	if adapter.StoodStill() {
		return
	}

	config := &ch.source.config
	config.Logger.Warn("the server closed the channel: it delivers all unacknowledged messages again",
		"queue", config.Queue, "ack_timeout", config.AckTimeout, "server", err.Reason,
		"change", "after a timeout: set ack_timeout (SourceConfig.AckTimeout) to the server's value, or change the queue's consumer-timeout with a policy (rabbitmqctl set_policy)")
}

// call makes a call on the channel that the server answers. Only one runs at a
// time, because the client library would mix up the answers.
func (ch *sourceChannel) call(f func() error) error {
	ch.callLock.Lock()
	defer ch.callLock.Unlock()
	return ch.conn.call(f)
}

func (ch *sourceChannel) isLost() bool {
	select {
	case <-ch.lost:
		return true
	default:
		return ch.client.IsClosed()
	}
}

// hasBuffered reports whether deliveries can be received without the server.
func (ch *sourceChannel) hasBuffered() bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return len(ch.buffer) > 0
}

// addToBuffer makes a delivery of a message that the consumer has received.
func (ch *sourceChannel) addToBuffer(c *consumer, m amqp.Delivery) {
	ch.mu.Lock()
	defer ch.mu.Unlock()

	ch.source.notePriority(m.Priority)
	c.unsettled++

	// Before a consumer's first message, another process may have had the queue.
	if !c.received {
		c.received = true
		ch.source.assignments.Add(1)
	}

	ch.buffer = append(ch.buffer, newDelivery(ch, c, m))
}

// waitForMessage waits until the server pushes a message to the consumer, and then returns the
// result of takeArrived. It returns nothing if Receive must look again for another reason.
func (ch *sourceChannel) waitForMessage(ctx context.Context, limit int) []*delivery {
	c := ch.consumer
	select {
	case m, ok := <-c.messages:
		if !ok {
			<-ch.lost // see readArrived
			return nil
		}
		ch.addToBuffer(c, m)
		return ch.takeArrived(limit)

	case <-ch.woken:
	case <-ch.lost:
	case <-ctx.Done():
	}
	return nil
}

// takeArrived returns deliveries that have already arrived, as many as one Receive may return.
// It doesn't wait for a message.
func (ch *sourceChannel) takeArrived(limit int) []*delivery {
	if c := ch.consumer; c != nil {
		ch.readArrived(c, limit)
	}

	ch.mu.Lock()
	defer ch.mu.Unlock()

	n := adapter.Fitting(ch.buffer, limit, func(d *delivery) int { return len(d.msg.Body) })
	deliveries := slices.Clone(ch.buffer[:n])
	ch.buffer = slices.Delete(ch.buffer, 0, n)
	return deliveries
}

// readArrived moves up to limit messages from the client library to the buffer.
func (ch *sourceChannel) readArrived(c *consumer, limit int) {
	for range limit {
		select {
		case m, ok := <-c.messages:
			if !ok {
				// The server has cancelled the consumer, or the channel is gone. Wait until watch
				// has noticed that, so that Receive doesn't try this consumer again.
				<-ch.lost
				return
			}
			ch.addToBuffer(c, m)

		default:
			return
		}
	}
}

// giveBackBuffer gives the deliveries in the buffer back to the server.
func (ch *sourceChannel) giveBackBuffer() {
	ch.mu.Lock()
	buffered := ch.buffer
	ch.buffer = nil
	ch.mu.Unlock()

	// sendNack fails only if the channel is gone, which gives the messages back too.
	for _, d := range buffered {
		_ = d.sendNack()
	}
}

// returnToBuffer puts a delivery back into the buffer, in front of all later deliveries.
func (ch *sourceChannel) returnToBuffer(d *delivery) {
	byTag := func(a, b *delivery) int { return int(a.msg.DeliveryTag) - int(b.msg.DeliveryTag) }

	ch.mu.Lock()
	place, _ := slices.BinarySearchFunc(ch.buffer, d, byTag)
	ch.buffer = slices.Insert(ch.buffer, place, d)
	ch.mu.Unlock()

	ch.wake()
}

// wake makes a waiting Receive look again.
func (ch *sourceChannel) wake() {
	select {
	case ch.woken <- struct{}{}:
	default:
	}
}

// pause waits for d, or until Receive must look again.
func (ch *sourceChannel) pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ch.woken:
	case <-ch.lost:
	case <-ctx.Done():
	}
}

// close closes the channel and its connection. The server reads all earlier
// acknowledgements first. Then it gives the unsettled messages to other consumers,
// in their order.
func (ch *sourceChannel) close(ctx context.Context) {
	stopCutting := context.AfterFunc(ctx, ch.conn.cut)
	defer stopCutting()

	// This fails only if the connection is gone, and the channel with it.
	_ = ch.call(ch.client.Close)
	ch.watcher.Wait()

	ch.conn.close(ctx)
}
