package mqttbroker

import (
	"context"
	"fmt"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"
)

// checkSession refuses a client ID that has a session. A publisher starts a new session, which would
// delete the subscriptions and messages of a consumer. A publisher's own session ends with its
// connection.
func (c *PublisherConfig) checkSession(ctx context.Context) error {
	// This client connects without a clean start, and its session acknowledges nothing. So the
	// server keeps all messages with QoS 1.
	session := newSession()
	defer func() { _ = session.Close() }() // it is only in memory
	config, err := c.clientConfig(c.ClientID, session, func(*paho.Connect) {})
	if err != nil {
		return fmt.Errorf("yekbar/broker/mqttbroker: %w", err)
	}

	// MQTT doesn't tell the expiry that a consumer has asked for, so this is the default.
	config.SessionExpiryInterval = seconds(defaultSessionExpiry)

	first := c.firstConnect()
	var hasSession bool
	config.OnConnectError = first.onConnectError
	config.OnConnectionDown = func() (reconnect bool) { return false }
	config.OnConnectionUp = func(_ *autopaho.ConnectionManager, ack *paho.Connack) {
		hasSession = ack.SessionPresent
		first.succeed()
	}

	// A session that this check has created must not stay, or the next check would refuse it.
	config.DisconnectPacketBuilder = func() *paho.Disconnect {
		if hasSession {
			return new(paho.Disconnect)
		}
		return &paho.Disconnect{Properties: &paho.DisconnectProperties{SessionExpiryInterval: new(uint32(0))}}
	}

	connected, disconnect := context.WithCancel(ctx)
	defer disconnect()
	client, err := autopaho.NewConnection(connected, config)
	if err != nil {
		return fmt.Errorf("yekbar/broker/mqttbroker: %w", err)
	}
	err = first.wait(ctx)
	disconnect()
	<-client.Done()

	if hasSession {
		return fmt.Errorf("yekbar/broker/mqttbroker: the client ID %q has a consumer's session, whose subscriptions and messages a publisher would delete: leave out the publisher's client_id, or choose another one. If no consumer needs the session, call RemoveSession", c.ClientID)
	}
	return err
}
