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
	lost     chan struct{} // closed when the channel is gone or must not be used any more
	watcher  sync.WaitGroup
	callLock sync.Mutex    // held during a call that the server answers
	woken    chan struct{} // has a value when Receive must look again

	// Only for the holder of the source's token.
	consumer         *consumer
	consumers        int       // number of consumers so far
	fetcher          *consumer // stands for the requests to an auto-delete queue; the server doesn't know it
	lock             lockState
	standsBySince    time.Time // when the source first found another consumer
	strangerLastSeen time.Time // when it last found one, although it holds the lock

	mu    sync.Mutex
	ready []*delivery // Receive returns these first; sorted by delivery tag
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
	closed, cancelled := ch.client.NotifyClose(make(chan *amqp.Error, 1)), ch.client.NotifyCancel(make(chan string))
	ch.watcher.Go(func() { ch.watch(closed, cancelled) })
	return ch, nil
}

// watch reads the events of the client library. It gives up the channel when the
// server cancels the consumer. Since RabbitMQ 4.3, consumer_timeout does this to
// consumers of quorum queues, and the server takes back only the late deliveries.
// It also happens when the queue was deleted or its node is gone.
func (ch *sourceChannel) watch(closed chan *amqp.Error, cancelled chan string) {
	lose := sync.OnceFunc(func() { close(ch.lost) })
	defer lose()
	for closed != nil || cancelled != nil {
		select {
		case err, ok := <-closed:
			if !ok {
				closed = nil
				continue
			}
			// This is usually consumer_timeout. The server's text says how long
			// that is.
			if err.Server && err.Code == amqp.PreconditionFailed && !adapter.StoodStill() {
				config := &ch.source.config
				config.Logger.Warn("the server closed the channel: it delivers all unacknowledged messages again",
					"queue", config.Queue, "ack_timeout", config.AckTimeout, "server", err.Reason,
					"change", "after a timeout: set ack_timeout (SourceConfig.AckTimeout) to the server's value, or change the queue's consumer-timeout with a policy (rabbitmqctl set_policy)")
			}
		case _, ok := <-cancelled:
			if !ok {
				cancelled = nil
				continue
			}
			lose()
			// Close fails only if the connection is gone, and the channel with it.
			ch.watcher.Go(func() { _ = ch.call(ch.client.Close) })
		}
	}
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

// hasReady reports whether deliveries can be received without the server.
func (ch *sourceChannel) hasReady() bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return len(ch.ready) > 0
}

// deliver makes a delivery of a message that the consumer received, and adds it to ready.
func (ch *sourceChannel) deliver(c *consumer, m amqp.Delivery) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	ch.source.notePriority(m.Priority)
	c.unsettled++
	if !c.received {
		c.received = true
		ch.source.assignments.Add(1)
	}
	ch.ready = append(ch.ready, newDelivery(ch, c, m))
}

// takeArrived returns deliveries that have already arrived, as many as Receive may.
func (ch *sourceChannel) takeArrived(limit int) []*delivery {
	if c := ch.consumer; c != nil {
		ch.readArrived(c, limit)
	}
	ch.mu.Lock()
	defer ch.mu.Unlock()
	n := adapter.Fitting(ch.ready, limit, func(d *delivery) int { return len(d.msg.Body) })
	ds := slices.Clone(ch.ready[:n])
	ch.ready = slices.Delete(ch.ready, 0, n)
	return ds
}

// readArrived moves up to limit messages from the client library to ready.
func (ch *sourceChannel) readArrived(c *consumer, limit int) {
	for range limit {
		select {
		case m, ok := <-c.messages:
			if !ok {
				<-ch.lost // wait for watch: the server cancelled the consumer, or the channel is gone
				return
			}
			ch.deliver(c, m)
		default:
			return
		}
	}
}

// giveBackReady gives back the deliveries of ready.
func (ch *sourceChannel) giveBackReady() {
	ch.mu.Lock()
	surplus := ch.ready
	ch.ready = nil
	ch.mu.Unlock()
	for _, d := range surplus {
		_ = d.sendNack() // fails only if the channel is gone, which also gives them back
	}
}

// requeue gives a delivery back to this source, in front of later ones.
func (ch *sourceChannel) requeue(d *delivery) {
	ch.mu.Lock()
	at, _ := slices.BinarySearchFunc(ch.ready, d, func(a, b *delivery) int { return int(a.msg.DeliveryTag) - int(b.msg.DeliveryTag) })
	ch.ready = slices.Insert(ch.ready, at, d)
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

// pause waits for so long, or until Receive must look again.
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
	stop := context.AfterFunc(ctx, ch.conn.cut)
	defer stop()
	// This fails only if the connection is gone, and the channel with it.
	_ = ch.call(ch.client.Close)
	ch.watcher.Wait()
	ch.conn.close(ctx)
}
