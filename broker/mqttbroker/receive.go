package mqttbroker

import (
	"context"
	"fmt"
	"slices"

	"github.com/eclipse/paho.golang/paho"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// onPublish queues a received message. The client library calls it in the order of
// the server, possibly before onConnected.
func (s *Source) onPublish(p paho.PublishReceived) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	conn := s.connectionOf(p.Client)
	if s.closed || conn.lost {
		return true, nil
	}
	packet := &receivedPacket{Publish: p.Packet}
	if packet.QoS > 0 {
		// Some servers send unacknowledged messages again on the same connection
		// (EMQX before 5.8, after 30 s). Ignore them: the message is already here.
		// Its PUBACK may have been sent meanwhile, and a second one could
		// acknowledge the next message with this identifier.
		if conn.packetIDs[packet.PacketID] && packet.Duplicate() {
			return true, nil
		}
		conn.packetIDs[packet.PacketID] = true
		conn.unacknowledged = append(conn.unacknowledged, packet)
	} else {
		s.noteQoS0(packet.Topic)
	}
	if !s.loggedStray && s.config.isStray(p.Packet) {
		s.loggedStray = true
		s.config.Logger.Error("the MQTT session has a subscription that is not configured: to end it, name it in FormerSubscriptions (in a URL: former)",
			"client_id", s.config.ClientID, "topic", packet.Topic)
	}
	s.deliveries++
	d := &delivery{source: s, conn: conn, number: s.deliveries, packet: packet, redelivered: packet.Duplicate(), lost: make(chan struct{})}
	s.queue = append(s.queue, d)
	s.queuedBytes += d.size()
	s.warnOfFlood()
	s.wake()
	return true, nil
}

// warnOfFlood logs once if far more bytes wait for Receive than it returns. MQTT has no
// limit in bytes. A client that stopped reading would miss the answers to its pings, and
// would go on with its keys after another client has taken over the session. s.mu is held.
func (s *Source) warnOfFlood() {
	if s.loggedFlood || s.queuedBytes <= 4*broker.ReceiveBytes {
		return
	}
	s.loggedFlood = true
	s.config.Logger.Warn("the MQTT server has sent many bytes ahead, which wait in memory: lower receive_maximum. If there are more messages than that, the server ignores it or they have QoS 0",
		"client_id", s.config.ClientID, "bytes", s.queuedBytes, "messages", len(s.queue), "receive_maximum", s.config.ReceiveMaximum)
}

// Receive waits for a message. Without a connection or a subscription it returns an
// outage. After another client has taken over the session, it always returns
// ErrTakenOver.
func (s *Source) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if limit < 1 {
		return nil, fmt.Errorf("yekbar/broker/mqttbroker: Receive with limit %d: at least 1 is needed", limit)
	}
	for {
		ds, changed, err := s.takeQueued(ctx, limit)
		if err != nil || len(ds) > 0 {
			return ds, err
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
	switch {
	case s.closed:
		return nil, nil, broker.ErrClosed
	case ctx.Err() != nil:
		return nil, nil, ctx.Err()
	case s.fatal != nil:
		return nil, nil, s.fatal
	case s.disconnected:
		return nil, nil, s.connectionProblem()
	}
	if s.subscribeError != nil && len(s.queue) == 0 {
		return nil, nil, s.subscribeError
	}
	n := adapter.Fitting(s.queue, limit, (*delivery).size)
	ds := make([]broker.Delivery, n)
	for i, d := range s.queue[:n] {
		s.held[d] = struct{}{}
		s.queuedBytes -= d.size()
		ds[i] = d
	}
	clear(s.queue[:n])
	s.queue = s.queue[n:]
	if len(s.queue) == 0 {
		s.queue = nil
	}
	return ds, s.changed, nil
}

// requeue puts a delivery back into the queue, in front of later ones. s.mu is
// held.
func (s *Source) requeue(d *delivery) {
	if s.closed || d.conn.lost {
		return
	}
	at, _ := slices.BinarySearchFunc(s.queue, d, func(a, b *delivery) int {
		if a.number < b.number {
			return -1
		}
		return 1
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
