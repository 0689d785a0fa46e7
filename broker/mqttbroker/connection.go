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
func (s *Source) onDisconnected() bool {
	s.ackLock.Lock() // wait for acknowledgements that are being sent, because the next connection starts after this call
	defer s.ackLock.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopSubscribing()
	s.disconnected = true
	s.connectError = nil
	s.loseConnection()
	s.shortConnections++
	if time.Since(s.connectedAt) > shortConnection {
		s.shortConnections = 0
	}
	reason := s.session.disconnectReason.Load()
	if reason != nil {
		s.connectError = reason
	}
	switch {
	case s.closed:
	case s.session.takenOver():
		if s.fatal == nil {
			s.fatal = fmt.Errorf("%w: %q at %s", ErrTakenOver, s.config.ClientID, s.config.serverNames())
		}
		s.firstConnect.fail(s.fatal)
		s.config.Logger.Error("another client has taken over the MQTT session", "client_id", s.config.ClientID)
		return false
	case reason != nil && reasons[reason.code].disconnect == permanent:
		s.firstConnect.fail(fmt.Errorf("yekbar/broker/mqttbroker: %s closed the connection because of the subscription %q: %w", s.config.serverNames(), s.config.subscriptions(), reason))
	}
	switch {
	case s.closed:
	case s.shortConnections >= maxShortConnections:
		s.firstConnect.fail(s.connectionProblem())
		s.config.Logger.Error("connections to the MQTT server end soon after they are made: does another client use the client ID?",
			"client_id", s.config.ClientID, "in_a_row", s.shortConnections, "error", s.connectError)
	case !adapter.StoodStill():
		s.config.Logger.Warn("the connection to the MQTT server is lost", "client_id", s.config.ClientID, "error", s.connectError)
	}
	return true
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

// connectionProblem returns an outage that says why there is no connection. s.mu is
// held.
func (s *Source) connectionProblem() error {
	if s.connectError != nil {
		return fmt.Errorf("yekbar/broker/mqttbroker: no connection to %s: %w: %w", s.config.serverNames(), broker.ErrOutage, s.connectError)
	}
	return fmt.Errorf("yekbar/broker/mqttbroker: no connection to %s: %w", s.config.serverNames(), broker.ErrOutage)
}
