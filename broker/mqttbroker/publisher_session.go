package mqttbroker

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"
)

// A publisher's session ends with its connection. But in a rolling deploy, the next publisher may find
// it still there. So a publisher with a chosen client ID marks its session: it subscribes to a
// topic without messages.

const markTimeout = 2 * time.Second

// markTopic differs between client IDs, because mochi-mqtt confirms the end of a subscription as
// long as any client has it.
func (c *PublisherConfig) markTopic() string {
	return fmt.Sprintf("yekbar/publisher/%.6x", sha256.Sum256([]byte(c.ClientID)))
}

// mark reports whether the server has accepted the mark.
func (c *PublisherConfig) mark(client *autopaho.ConnectionManager) bool {
	ctx, cancel := context.WithTimeout(context.Background(), markTimeout)
	defer cancel()
	_, err := client.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: c.markTopic()}}})
	return err == nil
}

// isMarked removes the mark, and reports whether it was there. It asks twice, because some servers
// confirm the end of any subscription.
func (c *PublisherConfig) isMarked(ctx context.Context, client *autopaho.ConnectionManager) bool {
	ended, err := unsubscribe(ctx, client, []string{c.markTopic()})
	if err != nil || len(ended) == 0 {
		return false
	}
	ended, err = unsubscribe(ctx, client, []string{c.markTopic()})
	return err == nil && len(ended) == 0
}

// checkSession refuses a client ID that has a consumer's session. A publisher starts a new session,
// which would delete the consumer's subscriptions and messages.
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
	var hasSession atomic.Bool // of a consumer
	config.OnConnectError = first.onConnectError
	config.OnConnectionDown = func() (reconnect bool) { return false }
	config.OnConnectionUp = func(_ *autopaho.ConnectionManager, ack *paho.Connack) {
		hasSession.Store(ack.SessionPresent)
		first.succeed()
	}

	// A session that this check has created must not stay, or the next check would refuse it.
	config.DisconnectPacketBuilder = func() *paho.Disconnect {
		if hasSession.Load() {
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
	if err == nil && hasSession.Load() && c.isMarked(ctx, client) {
		hasSession.Store(false)
	}
	disconnect()
	<-client.Done()

	if hasSession.Load() {
		return fmt.Errorf("yekbar/broker/mqttbroker: the client ID %q has a consumer's session, whose subscriptions and messages a publisher would delete: leave out the publisher's client_id, or choose another one. If no consumer needs the session, call RemoveSession", c.ClientID)
	}
	return err
}
