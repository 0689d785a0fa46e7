package mqttbroker

import (
	"slices"

	"github.com/eclipse/paho.golang/paho"

	"github.com/yekbar-go/yekbar/broker"
)

// A sourceConnection is one connection of a source. Source.mu protects its fields.
type sourceConnection struct {
	client         *paho.Client
	lost           bool
	packetIDs      map[uint16]bool   // packet identifiers that the server has used
	unacknowledged []*receivedPacket // in the order in which they arrived
}

// A receivedPacket is a PUBLISH packet from the server.
type receivedPacket struct {
	*paho.Publish
	acknowledged bool // Ack was called, but the PUBACK may have to wait for earlier ones
}

// connectionOf returns the connection of a client. For a new client it is a new
// one. s.mu is held.
func (s *Source) connectionOf(client *paho.Client) *sourceConnection {
	if s.conn == nil || s.conn.client != client {
		s.conn = &sourceConnection{client: client, packetIDs: map[uint16]bool{}}
		s.connections++
		s.disconnected = false // messages can arrive before onConnected is called
	}
	return s.conn
}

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

// sendAcks sends the acknowledgements for the first messages of the connection, up
// to one that is not acknowledged. MQTT demands the order in which the messages
// arrived (MQTT 5, 4.6).
func (s *Source) sendAcks() {
	s.ackLock.Lock()
	defer s.ackLock.Unlock()
	for {
		p := s.nextAck()
		if p == nil {
			return
		}
		if err := s.session.acknowledge(p.Packet()); err != nil {
			return // the connection is ending, and the server will deliver the message again
		}
	}
}

// nextAck removes and returns the next message whose acknowledgement can be sent,
// or returns nil.
func (s *Source) nextAck() *receivedPacket {
	s.mu.Lock()
	defer s.mu.Unlock()
	conn := s.conn
	if conn == nil || conn.lost || len(conn.unacknowledged) == 0 || !conn.unacknowledged[0].acknowledged {
		return nil
	}
	p := conn.unacknowledged[0]
	conn.unacknowledged[0] = nil
	conn.unacknowledged = conn.unacknowledged[1:]
	return p
}

// loseConnection ends the connection and its deliveries. s.mu is held.
func (s *Source) loseConnection() {
	if s.conn != nil {
		s.conn.lost = true
	}
	s.loseAll()
}

// loseAll ends all deliveries. s.mu is held.
func (s *Source) loseAll() {
	for d := range s.held {
		d.lose()
	}
	s.queue = nil
	s.queuedBytes = 0
	s.wake()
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
