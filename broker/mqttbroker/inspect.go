package mqttbroker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/packets"

	"github.com/yekbar-go/yekbar/broker"
)

// InspectSource checks the URL of a source without taking the session from a running worker. It
// returns a closed source, for its Capabilities and Risks. yekbar doctor uses it.
//
// It subscribes with a random client ID and group, and then removes that session. If the server
// refuses these, the Capabilities are those of the URL, and Risks returns errors.ErrUnsupported.
func InspectSource(ctx context.Context, rawURL string) (*Source, error) {
	u, c, err := parseSourceURL(rawURL)
	if err == nil {
		err = c.Validate()
	}
	if err != nil {
		return nil, err
	}

	s, err := visit(ctx, c)
	if isRefusalOfNames(err) {
		return unchecked(c, u.Clean(err)), nil
	}
	if err != nil {
		return nil, u.Clean(err)
	}
	return s, nil
}

// unchecked returns a closed source that has never connected.
func unchecked(c SourceConfig, refusal error) *Source {
	expiryRequired := c.SessionExpiry != 0
	c = c.withDefaults()
	return &Source{
		config: c, askedExpiry: c.SessionExpiry, sessionExpiry: c.SessionExpiry, session: newSession(), closed: true, expiryRequired: expiryRequired,
		unchecked: fmt.Errorf("%w: the login and the subscription were not checked, because the URL's client ID would disconnect its worker. With a random client ID and group: %w",
			errors.ErrUnsupported, refusal),
	}
}

// visit opens and closes a source under other names. The result has the names of c.
func visit(ctx context.Context, c SourceConfig) (*Source, error) {
	visitor := c
	visitor.ClientID = "yekbar-" + rand.Text()[:16]
	visitor.Logger = slog.New(slog.DiscardHandler)
	if c.Group != "" {
		visitor.Group = visitor.ClientID // a member of the real group would get a part of its messages
	}

	s, err := NewSource(ctx, visitor)
	if errors.Is(err, broker.ErrOutage) {
		return nil, err
	}
	ctx = context.WithoutCancel(ctx) // a session that stays would collect messages
	if err != nil {
		_ = RemoveSession(ctx, c.Connection, visitor.ClientID) // there may be none
		return nil, err
	}
	if err := errors.Join(s.Close(ctx), RemoveSession(ctx, c.Connection, visitor.ClientID)); err != nil {
		return nil, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.config.ClientID = c.ClientID
	s.config.Group = c.Group
	return s, nil
}

// isRefusalOfNames reports whether the server may accept another client ID or group.
func isRefusalOfNames(err error) bool {
	var connecting *autopaho.ConnackError
	var subscribing *reasonError
	switch {
	case errors.Is(err, broker.ErrOutage):
		return false
	case errors.As(err, &connecting):
		return connecting.ReasonCode != packets.ConnackBadUsernameOrPassword && connecting.ReasonCode != packets.ConnackUnsupportedProtocolVersion
	}
	return errors.As(err, &subscribing)
}
