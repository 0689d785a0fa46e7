package mqttbroker

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"

	"github.com/yekbar-go/yekbar/broker"
)

// onConnected subscribes on a new connection. It also does so if the server still
// has the session, because the filters may have changed.
func (s *Source) onConnected(cm *autopaho.ConnectionManager, ack *paho.Connack) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.connectError = nil
	s.disconnected = false
	s.connectedAt = time.Now()
	if s.closed {
		return
	}
	refused := s.config.missingFeature(ack.Properties)
	if refused == nil {
		refused = s.checkExpiry(ack.Properties)
	}
	s.noteNewSession(ack.SessionPresent)
	if refused != nil {
		s.setSubscribed(permanent, refused)
		return
	}
	ctx, cancel := context.WithCancel(s.ctx)
	s.stopSubscribing = cancel
	s.subscribing.Go(func() { s.subscribe(ctx, cm, ack.Properties.SubIDAvailable) })
}

// missingFeature returns an error if the server doesn't support something that the
// subscription needs.
func (c *SourceConfig) missingFeature(p *paho.ConnackProperties) error {
	switch {
	case p.MaximumQoS != nil && *p.MaximumQoS == 0:
		return errQoS0
	case c.Group != "" && !p.SharedSubAvailable:
		return errors.New("the server has no shared subscriptions: allow them, or leave out Group and run one process")
	case !p.WildcardSubAvailable && slices.ContainsFunc(c.Filters, func(f string) bool { return strings.ContainsAny(f, "+#") }):
		return errors.New("the server has no wildcards: allow them, or name each topic in Filters")
	case c.Retained && !p.RetainAvailable:
		return errors.New("the server keeps no retained messages: allow them, or leave out Retained")
	}
	return nil
}

// checkExpiry stores how long the server keeps the session. At the start it returns
// an error if that is less than SourceConfig.SessionExpiry. s.mu is held.
func (s *Source) checkExpiry(p *paho.ConnackProperties) error {
	asked := s.config.SessionExpiry
	s.sessionExpiry = asked
	if p.SessionExpiryInterval != nil {
		s.sessionExpiry = time.Duration(*p.SessionExpiryInterval) * time.Second
	}
	switch {
	case s.sessionExpiry >= asked:
	case s.expiryRequired && !s.hadSession:
		return fmt.Errorf("the server keeps sessions for %v, and SessionExpiry is %v: set it to %[1]v, or raise the server's limit", s.sessionExpiry, asked)
	default:
		s.config.Logger.Warn("the MQTT server keeps the session and its messages for a shorter time than configured",
			"client_id", s.config.ClientID, "asked", asked, "granted", s.sessionExpiry)
	}
	return nil
}

// noteNewSession reports that the server had no session for the client ID. s.mu is
// held.
func (s *Source) noteNewSession(present bool) {
	switch {
	case present:
	case s.hadSession:
		s.noteLostSession()
		s.subscribing.Go(func() { _ = s.losses.Flush(s.ctx) }) // it fails only after Close
		s.config.Logger.Error("the MQTT server has lost the session: its messages are lost",
			"client_id", s.config.ClientID, "session_expiry", s.sessionExpiry)
	default:
		s.beganSession = true
		s.config.Logger.Warn("the MQTT server has created a session for the client ID: if the client has run before, its session has expired, and all messages since then are lost",
			"client_id", s.config.ClientID, "session_expiry", s.sessionExpiry)
	}
	s.hadSession = true
}

// subscribe tries until it succeeds or the connection is lost. Each connection
// subscribes anew.
func (s *Source) subscribe(ctx context.Context, cm *autopaho.ConnectionManager, identifiers bool) {
	packet := &paho.Subscribe{}
	for _, f := range s.config.subscriptions() {
		packet.Subscriptions = append(packet.Subscriptions, paho.SubscribeOptions{Topic: f, QoS: 1, RetainAsPublished: true, RetainHandling: s.config.retainHandling()})
	}
	if identifiers {
		id := s.config.groupID()
		packet.Properties = &paho.SubscribeProperties{SubscriptionIdentifier: &id}
	}
	for {
		ack, err := cm.Subscribe(ctx, packet)
		result, err := subscribeMeaning(ack, err)
		if ctx.Err() != nil {
			return
		}
		// Without an answer, the connection is usually about to end, and Receive
		// will return an outage for that.
		if ack != nil || result == permanent || errors.Is(err, context.DeadlineExceeded) {
			s.mu.Lock()
			s.setSubscribed(result, err)
			s.mu.Unlock()
		}
		if result == success {
			s.unsubscribeFormer(ctx, cm)
			return
		}
		select {
		case <-time.After(s.config.Reconnect):
		case <-ctx.Done():
			return
		}
	}
}

// setSubscribed stores whether there is a subscription. At the start, an error ends
// NewSource. Later it is an outage, even if the server refuses: it may read its
// rights from a database that is not available. s.mu is held.
func (s *Source) setSubscribed(result meaning, err error) {
	defer s.wake()
	if result == success {
		s.subscribeError = nil
		s.readyOnce.Do(func() { close(s.ready) })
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

// retainHandling says when the server sends retained messages: 1 means for a new
// subscription, 2 means never. For shared subscriptions it sends none.
func (c *SourceConfig) retainHandling() byte {
	switch {
	case c.Group != "":
		return 0
	case c.Retained:
		return 1
	}
	return 2
}

// groupID returns the subscription identifier. The server adds it to each message,
// so that messages for a former group are recognised.
func (c *SourceConfig) groupID() int {
	h := fnv.New32a()
	h.Write([]byte(c.Group))     // never fails
	return int(h.Sum32()>>5) + 1 // at most 268,435,455
}

// unsubscribeFormer ends subscriptions that the session may have from an earlier
// configuration.
func (s *Source) unsubscribeFormer(ctx context.Context, cm *autopaho.ConnectionManager) {
	former := slices.Clone(s.config.FormerSubscriptions)
	if s.config.Group != "" {
		former = append(former, s.config.Filters...) // without Group, they were subscribed to directly
	}
	if len(former) == 0 {
		return
	}
	ack, err := cm.Unsubscribe(ctx, &paho.Unsubscribe{Topics: former})
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		s.config.Logger.Warn("former MQTT subscriptions could not be ended; the next connection tries again", "client_id", s.config.ClientID, "former", former, "error", err)
		return
	}
	for i, code := range ack.Reasons {
		if code == 0 && i < len(former) {
			s.config.Logger.Info("a former MQTT subscription was ended", "client_id", s.config.ClientID, "former", former[i])
		}
	}
}

// isStray reports whether a message belongs to a subscription that is not
// configured.
func (c *SourceConfig) isStray(p *paho.Publish) bool {
	if id := p.Properties.SubscriptionIdentifier; id != nil && *id != c.groupID() {
		return true
	}
	return !slices.ContainsFunc(c.Filters, func(f string) bool { return matches(f, p.Topic) })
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
