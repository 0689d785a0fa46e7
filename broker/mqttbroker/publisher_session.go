package mqttbroker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"
)

const (
	// backlogWait is how long the server gets to send the first message of an existing session.
	backlogWait = time.Second
	// keepSession is the expiry, in seconds, with which a publisher leaves a consumer's session.
	// MQTT doesn't tell the former one.
	keepSession = 7 * 24 * 60 * 60
)

// checkSession refuses a client ID whose session has messages. A publisher starts a new session,
// which would delete them.
func (c *PublisherConfig) checkSession(ctx context.Context) error {
	// This client connects without a clean start, and its session acknowledges nothing. So the
	// server keeps all messages with QoS 1.
	session := newSession()
	defer func() { _ = session.Close() }() // it is only in memory
	config, err := c.clientConfig(c.ClientID, session, func(*paho.Connect) {})
	if err != nil {
		return err
	}
	config.SessionExpiryInterval = keepSession

	first := c.firstConnect()
	present := make(chan bool, 1)
	config.OnConnectError = first.onConnectError
	config.OnConnectionUp = func(_ *autopaho.ConnectionManager, ack *paho.Connack) { present <- ack.SessionPresent }
	config.OnConnectionDown = func() (reconnect bool) { return false }

	arrived := make(chan struct{})
	noteArrival := sync.OnceFunc(func() { close(arrived) })
	config.OnPublishReceived = append(config.OnPublishReceived, func(paho.PublishReceived) (bool, error) {
		noteArrival()
		return true, nil
	})

	connected, disconnect := context.WithCancel(ctx)
	defer disconnect()
	client, err := autopaho.NewConnection(connected, config)
	if err != nil {
		return err
	}
	defer func() {
		disconnect()
		<-client.Done()
	}()

	select {
	case hasSession := <-present:
		if !hasSession {
			return nil
		}
	case <-first.failed: //nolint:errcheck // the publisher's own attempt reports it
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}

	// MQTT doesn't tell whether a session has messages, but the server sends them after connecting.
	select {
	case <-arrived:
		return fmt.Errorf("the session of the client ID %q has a consumer's messages, which a publisher would delete: leave out the publisher's client_id, or choose another one. If nobody needs the messages, call RemoveSession", c.ClientID)
	case <-time.After(backlogWait):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
