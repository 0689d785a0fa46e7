package mqttbroker

import (
	"fmt"
	"time"

	"github.com/eclipse/paho.golang/paho"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// A sourceConnection is one connection of a source. Source.mu protects its fields.
type sourceConnection struct {
	client         *paho.Client // the client library makes a new one for each connection
	lost           bool
	packetIDs      map[uint16]bool   // packet identifiers that the server has used
	unacknowledged []*receivedPacket // the packets that lack their PUBACK, in the order in which they arrived

	mostUnacknowledged int // the greatest length of that list
}

// A receivedPacket is a PUBLISH packet from the server. After a Nack, the next delivery has the
// same receivedPacket.
type receivedPacket struct {
	*paho.Publish
	arrivedAt time.Time
	ackCalled bool // Ack has marked the packet, but its PUBACK may have to wait for earlier ones

	receipt *receivedPacket // stands for it in the list of unacknowledged packets; nil with QoS 0
}

// makeReceipt returns the packet without its content, which need not wait for the PUBACK.
func (p *receivedPacket) makeReceipt() *receivedPacket {
	receipt := *p
	receipt.Publish = &paho.Publish{PacketID: p.PacketID, QoS: p.QoS, Topic: p.Topic}
	p.receipt = &receipt
	return p.receipt
}

// connectionOf returns the connection of a client, and creates it for the client's first message.
// s.mu is held.
func (s *Source) connectionOf(client *paho.Client) *sourceConnection {
	if s.conn != nil && s.conn.client == client {
		return s.conn
	}

	s.conn = &sourceConnection{client: client, packetIDs: map[uint16]bool{}}
	s.connections++
	s.disconnected = false // messages can arrive before onConnected is called
	return s.conn
}

// onConnectError stores why the source can't connect, for Receive.
func (s *Source) onConnectError(err error) {
	s.session.noteConnectError(err)
	s.firstConnect.onConnectError(err)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.connectError = err
}

// onDisconnected ends all deliveries of the connection. It returns whether to
// connect again.
func (s *Source) onDisconnected() (reconnect bool) {
	// The next connection begins only after this call. So a PUBACK that is being sent just now
	// can't get onto that connection, if this call waits for it.
	s.ackLock.Lock()
	defer s.ackLock.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()

	s.stopSubscribing()
	s.disconnected = true
	s.facts.isSubscribed = false
	s.facts.isOut = false
	s.loseConnection()

	if time.Since(s.connectedAt) > shortConnection {
		s.shortConnections = 0
	} else {
		s.shortConnections++
	}

	// There is a reason only if the server has sent DISCONNECT.
	s.connectError = nil
	reason := s.session.disconnectReason.Load()
	if reason != nil {
		s.connectError = reason
	}

	switch {
	case s.closed:
		return true // Close itself stops the client library
	case s.session.takenOver():
		s.reportTakeover()
		return false
	case s.facts.mustDiscard:
		return true // the source has closed the connection itself
	}
	s.reportDisconnect(reason)
	return true
}

// reportTakeover makes NewSource or all further calls of Receive fail. s.mu is held.
func (s *Source) reportTakeover() {
	if s.fatal == nil {
		s.fatal = fmt.Errorf("%w: %q at %s", ErrTakenOver, s.config.ClientID, s.config.serverNames())
	}
	s.firstConnect.fail(s.fatal)
	s.config.Logger.Error("another client has taken over the MQTT session", "client_id", s.config.ClientID)
}

// reportDisconnect logs a lost connection. If NewSource is still waiting, it makes that fail unless
// another connection is likely to work. reason may be nil. s.mu is held.
func (s *Source) reportDisconnect(reason *reasonError) {
	if reason != nil && reasons[reason.code].disconnect == permanent {
		s.firstConnect.fail(fmt.Errorf("yekbar/broker/mqttbroker: %s closed the connection because of the subscription %q: %w", s.config.serverNames(), s.config.subscriptions(), reason))
	}

	if s.shortConnections >= maxShortConnections {
		s.firstConnect.fail(s.connectionProblem())
		s.config.Logger.Error("connections to the MQTT server end soon after they are made: does another client use the client ID?",
			"client_id", s.config.ClientID, "in_a_row", s.shortConnections, "error", s.connectError)
		return
	}

	// If this process was frozen, the lost connection says nothing about the server.
	if !adapter.StoodStill() {
		s.config.Logger.Warn("the connection to the MQTT server is lost", "client_id", s.config.ClientID, "error", s.connectError)
	}
}

// loseConnection ends the connection and its deliveries. s.mu is held.
func (s *Source) loseConnection() {
	if s.conn != nil {
		s.conn.lost = true
	}
	s.loseAll()
}

// loseAll loses the held deliveries, and drops those of the queue. s.mu is held.
func (s *Source) loseAll() {
	for d := range s.held {
		d.lose()
	}

	s.queue = nil
	s.queuedBytes = 0
	s.wake()
}

// connectionProblem returns an outage that says why there is no connection. s.mu is
// held.
func (s *Source) connectionProblem() error {
	if s.connectError != nil {
		return fmt.Errorf("yekbar/broker/mqttbroker: no connection to %s: %w: %w", s.config.serverNames(), broker.ErrOutage, s.connectError)
	}
	return fmt.Errorf("yekbar/broker/mqttbroker: no connection to %s: %w", s.config.serverNames(), broker.ErrOutage)
}
