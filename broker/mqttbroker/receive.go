package mqttbroker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/eclipse/paho.golang/paho"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// onPublish queues a received message. The client library calls it in the order of
// the server, possibly before onConnected. The results only inform further callbacks, and there
// are none.
func (s *Source) onPublish(received paho.PublishReceived) (handled bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	// A message that is ignored here gets no PUBACK, so it stays in the session.
	conn := s.connectionOf(received.Client)
	if s.closed || conn.lost {
		return true, nil
	}

	packet := &receivedPacket{Publish: received.Packet, arrivedAt: time.Now()}
	switch {
	case packet.QoS == 0:
		s.noteQoS0(packet.Topic) // such a message needs no PUBACK

	case packet.Duplicate() && conn.packetIDs[packet.PacketID]:
		// Some servers send unacknowledged messages again on the same connection
		// (EMQX before 5.8, after 30 s). Ignore them: the message is already here.
		// Its PUBACK may have been sent meanwhile, and a second one could
		// acknowledge the next message with this identifier.
		return true, nil

	default:
		conn.packetIDs[packet.PacketID] = true
		conn.unacknowledged = append(conn.unacknowledged, packet.makeReceipt())
		conn.mostUnacknowledged = max(conn.mostUnacknowledged, len(conn.unacknowledged))
	}
	s.noteStray(received.Packet)

	s.deliveries++
	d := &delivery{
		source:      s,
		conn:        conn,
		number:      s.deliveries,
		packet:      packet,
		redelivered: packet.Duplicate(),
		lost:        make(chan struct{}),
	}
	s.queue = append(s.queue, d)
	s.queuedBytes += d.size()

	s.wake()
	return true, nil
}

// Receive waits for a message. Without a connection or a subscription it returns an
// outage. After another client has taken over the session, it always returns
// ErrTakenOver.
func (s *Source) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if limit < 1 {
		return nil, fmt.Errorf("yekbar/broker/mqttbroker: Receive with limit %d: at least 1 is needed", limit)
	}

	for {
		deliveries, changed, err := s.takeQueued(ctx, limit)
		if err != nil || len(deliveries) > 0 {
			return deliveries, err
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// takeQueued returns up to limit deliveries of the queue. If the queue is empty, it
// returns a channel that is closed when Receive must look again.
func (s *Source) takeQueued(ctx context.Context, limit int) ([]broker.Delivery, <-chan struct{}, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.receiveProblem(ctx); err != nil {
		return nil, nil, err
	}

	wasFull := s.queueIsFull()
	n := adapter.Fitting(s.queue, limit, (*delivery).size)
	deliveries := make([]broker.Delivery, n)
	for i, d := range s.queue[:n] {
		s.held[d] = struct{}{}
		s.queuedBytes -= d.size()
		deliveries[i] = d
	}

	// The queue's array must not keep the returned messages in memory.
	clear(s.queue[:n])
	s.queue = s.queue[n:]
	if len(s.queue) == 0 {
		s.queue = nil
	}
	if wasFull && !s.queueIsFull() {
		s.wake()
	}
	return deliveries, s.changed, nil
}

// receiveProblem returns why Receive can neither return deliveries nor wait for them, or nil.
// s.mu is held.
func (s *Source) receiveProblem(ctx context.Context) error {
	switch {
	case s.closed:
		return broker.ErrClosed
	case ctx.Err() != nil:
		return ctx.Err()
	case s.fatal != nil:
		return s.fatal
	case s.disconnected:
		return s.connectionProblem()
	case len(s.queue) > 0:
		return nil // the session can have messages although subscribing has failed
	}
	return s.subscribeError
}

// requeue puts a delivery back into the queue, in front of later messages. It does nothing if the
// source is closed or the connection is lost, because the server then delivers the message again.
func (s *Source) requeue(d *delivery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || d.conn.lost {
		return
	}

	at, _ := slices.BinarySearchFunc(s.queue, d.number, func(queued *delivery, number uint64) int {
		return cmp.Compare(queued.number, number)
	})
	s.queue = slices.Insert(s.queue, at, d)
	s.queuedBytes += d.size()
	s.wake()
}

// wake makes all Receive calls look again. s.mu is held.
func (s *Source) wake() {
	close(s.changed)
	s.changed = make(chan struct{})
}
