package mqttbroker

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"

	"github.com/yekbar-go/yekbar/broker"
)

// onConnected subscribes on a new connection. It also does so if the server still
// has the session, because the filters may have changed.
func (s *Source) onConnected(client *autopaho.ConnectionManager, ack *paho.Connack) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.connectError = nil
	s.disconnected = false
	s.connectedAt = time.Now()
	s.noteServerMaximum(ack.Properties)
	if s.closed {
		return
	}

	// checkExpiry comes before noteNewSession, which sets hadSession and logs the granted expiry.
	refusal := s.config.missingFeature(ack.Properties)
	if refusal == nil {
		refusal = s.checkExpiry(ack.Properties)
	}
	s.noteNewSession(ack.SessionPresent)
	if refusal != nil {
		s.setSubscribed(permanent, refusal)
		return
	}

	// This callback must not wait for the server. Until it returns, the client library doesn't
	// reconnect.
	ctx, cancel := context.WithCancel(s.ctx)
	s.stopSubscribing = cancel
	s.goroutines.Go(func() { s.subscribe(ctx, client, ack.Properties.SubIDAvailable) })
}

// missingFeature returns an error if the server doesn't support something that the
// subscription needs.
func (c *SourceConfig) missingFeature(server *paho.ConnackProperties) error {
	switch {
	case hasOnlyQoS0(server):
		return errQoS0
	case c.Group != "" && !server.SharedSubAvailable:
		return errors.New("the server has no shared subscriptions: allow them, or leave out Group")
	case !server.WildcardSubAvailable && slices.ContainsFunc(c.Filters, hasWildcard):
		return errors.New("the server has no wildcards: allow them, or name each topic in Filters")
	case c.Retained && !server.RetainAvailable:
		return errors.New("the server keeps no retained messages: allow them, or leave out Retained")
	}
	return nil
}

func hasOnlyQoS0(server *paho.ConnackProperties) bool {
	return server.MaximumQoS != nil && *server.MaximumQoS == 0
}

func hasWildcard(filter string) bool { return strings.ContainsAny(filter, "+#") }

// checkExpiry stores how long the server keeps the session. At the start it returns
// an error if that is less than SourceConfig.SessionExpiry. s.mu is held.
func (s *Source) checkExpiry(server *paho.ConnackProperties) error {
	// A server that names no expiry has granted the one that was asked for.
	asked := s.askedExpiry
	s.sessionExpiry = asked
	if server.SessionExpiryInterval != nil {
		s.sessionExpiry = time.Duration(*server.SessionExpiryInterval) * time.Second
	}
	if s.sessionExpiry >= asked {
		return nil
	}

	isStart := !s.hadSession
	if s.expiryRequired && isStart {
		return fmt.Errorf("the server keeps sessions for %v, and SessionExpiry is %v: set it to %[1]v, or raise the server's limit", s.sessionExpiry, asked)
	}
	s.config.Logger.Warn("the MQTT server keeps the session and its messages for a shorter time than configured",
		"client_id", s.config.ClientID, "asked", asked, "granted", s.sessionExpiry)
	return nil
}

// noteNewSession reports it if the server had no session for the client ID. s.mu is
// held.
func (s *Source) noteNewSession(present bool) {
	hadSession := s.hadSession
	s.hadSession = true
	if present {
		return
	}

	// Only the roster knows whether messages are lost, because another process may have got them.
	isWanted := s.facts.mustDiscard
	s.facts.mustDiscard = false
	s.facts.isNew = true
	s.facts.newSince = time.Time{}
	switch {
	case isWanted:
		// discardIfOverdue has logged it.

	case hadSession:
		s.facts.lostRunning = true
		s.config.Logger.Error("the MQTT server has lost the session, and the messages in it",
			"client_id", s.config.ClientID, "session_expiry", s.sessionExpiry)

	default:
		s.config.Logger.Info("the MQTT server has created a session for the client ID",
			"client_id", s.config.ClientID, "session_expiry", s.sessionExpiry)
	}
}

// subscribe tries until it succeeds or the connection is lost. withID says that the server
// supports subscription identifiers.
func (s *Source) subscribe(ctx context.Context, client *autopaho.ConnectionManager, withID bool) {
	packet := s.config.subscribePacket(withID)
	for {
		ack, err := sendSubscribe(ctx, client, packet)
		result, err := subscribeMeaning(ack, err)
		if ctx.Err() != nil {
			return
		}

		// After any other error the connection is usually about to end, and Receive will return an
		// outage for that.
		isWorthReporting := ack != nil || result == permanent || errors.Is(err, context.DeadlineExceeded)
		if isWorthReporting {
			s.mu.Lock()
			if result == success && ctx.Err() == nil {
				s.noteSubscribed()
			}
			s.setSubscribed(result, err)
			s.mu.Unlock()
		}

		// The former subscriptions end only now, so that no message is missed in between.
		if result == success {
			s.unsubscribeFormer(ctx, client)
			return
		}

		select {
		case <-time.After(s.config.Reconnect):
		case <-ctx.Done():
			return
		}
	}
}

// sendSubscribe repeats a request whose packet identifier the server refuses, each time with the
// next one. mochi-mqtt refuses the identifiers of its own unacknowledged messages.
func sendSubscribe(ctx context.Context, client *autopaho.ConnectionManager, packet *paho.Subscribe) (ack *paho.Suback, err error) {
	for range math.MaxUint16 {
		ack, err = client.Subscribe(ctx, packet)
		if ack == nil || !slices.Contains(ack.Reasons, codeIdentifierInUse) {
			break
		}
	}
	return ack, err
}

// sendUnsubscribe is like sendSubscribe.
func sendUnsubscribe(ctx context.Context, client *autopaho.ConnectionManager, packet *paho.Unsubscribe) (ack *paho.Unsuback, err error) {
	for range math.MaxUint16 {
		ack, err = client.Unsubscribe(ctx, packet)
		if ack == nil || !slices.Contains(ack.Reasons, codeIdentifierInUse) {
			break
		}
	}
	return ack, err
}

func (c *SourceConfig) subscribePacket(withID bool) *paho.Subscribe {
	packet := &paho.Subscribe{}
	for _, filter := range c.subscriptions() {
		packet.Subscriptions = append(packet.Subscriptions, paho.SubscribeOptions{
			Topic:             filter,
			QoS:               1,
			RetainAsPublished: true,
			RetainHandling:    c.retainHandling(),
		})
	}

	if withID {
		id := c.subscriptionID()
		packet.Properties = &paho.SubscribeProperties{SubscriptionIdentifier: &id}
	}
	return packet
}

// noteSubscribed records that the present connection has its subscription. s.mu is held.
func (s *Source) noteSubscribed() {
	s.facts.isSubscribed = true
	s.facts.subscribedAt = time.Now()
	if s.facts.isNew && s.facts.newSince.IsZero() {
		s.facts.newSince = s.facts.subscribedAt
	}
	s.askForCheckIn()
}

// setSubscribed stores whether there is a subscription. At the start, an error ends
// NewSource. Later it is an outage, even if the server refuses: it may read its
// rights from a database that is not available. s.mu is held.
func (s *Source) setSubscribed(result meaning, err error) {
	defer s.wake()
	if result == success {
		s.subscribeError = nil
		s.firstConnect.succeed()
		return
	}

	err = fmt.Errorf("%s refuses the subscription to %q: %w", s.config.serverNames(), s.config.subscriptions(), err)
	s.subscribeError = fmt.Errorf("yekbar/broker/mqttbroker: %w: %w", broker.ErrOutage, err)
	if result == permanent {
		s.firstConnect.fail(fmt.Errorf("yekbar/broker/mqttbroker: %w", err))
	} else {
		s.firstConnect.fail(s.subscribeError)
	}
}

// retainHandling returns the option that says when the server sends retained messages.
func (c *SourceConfig) retainHandling() byte {
	const (
		always            = 0
		ifNewSubscription = 1
		never             = 2
	)
	switch {
	case c.Group != "":
		return always // this is MQTT's default, but a shared subscription gets none anyway
	case c.Retained:
		return ifNewSubscription
	}
	return never
}

// subscriptionID returns the subscription identifier. The server adds it to each message,
// so that the messages of this configuration are recognised.
func (c *SourceConfig) subscriptionID() int {
	h := fnv.New32a()
	h.Write([]byte(strings.Join(c.subscriptions(), "\x00"))) // never fails
	return int(h.Sum32()>>5) + 1                             // at most 268,435,455
}

// matches reports whether a topic matches a filter (MQTT 5, 4.7).
func matches(filter, topic string) bool {
	levels := strings.Split(topic, "/")
	filters := strings.Split(filter, "/")
	if strings.HasPrefix(topic, "$") && (filters[0] == "+" || filters[0] == "#") {
		return false
	}
	for i, f := range filters {
		switch {
		case f == "#":
			return true
		case i == len(levels), f != "+" && f != levels[i]:
			return false
		}
	}
	return len(filters) == len(levels)
}
