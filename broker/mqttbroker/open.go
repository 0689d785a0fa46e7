package mqttbroker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
)

// OpenSource returns a source that a URL describes:
//
//	mqtt://USER:PASSWORD@HOST:PORT/FILTER?client_id=inventory-1
//	mqtts://HOST/orders/%23?client_id=inventory-1&password_file=/run/secrets/mqtt
//
// The path is the topic filter, in which # is written as %23. The option filter has
// further filters, with commas. The port is 1883 by default, and 8883 with mqtts.
func OpenSource(ctx context.Context, rawURL string) (*Source, error) {
	u, c, err := parseSourceURL(rawURL)
	if err != nil {
		return nil, err
	}
	source, err := NewSource(ctx, c)
	return source, u.Clean(err)
}

func parseSourceURL(rawURL string) (*brokerurl.URL, SourceConfig, error) {
	u, err := brokerurl.Parse(rawURL, "mqtt", "mqtts")
	if err != nil {
		return nil, SourceConfig{}, fmt.Errorf("yekbar/broker/mqttbroker: %w", err)
	}
	s := SourceConfig{
		ClientID:            u.String("client_id", ""),
		Group:               u.String("group", ""),
		Filters:             readFilters(u, "filter"),
		FormerSubscriptions: readFilters(u, "former"),
		Retained:            u.Bool("retained", false),
		SessionExpiry:       u.Duration("session_expiry", defaultSessionExpiry),
	}
	if !u.Has("session_expiry") {
		s.SessionExpiry = 0 // the default, for which the server may also grant less
	}
	if n := u.Int("receive_maximum", defaultReceiveMaximum); n < 1 || n > math.MaxUint16 {
		u.Bad("receive_maximum", "is %d: use 1 to 65535", n)
	} else {
		s.ReceiveMaximum = uint16(n)
	}
	if path := strings.Join(u.Path(), "/"); path != "" {
		s.Filters = append([]string{path}, s.Filters...)
	}
	s.Connection, err = readConnection(u)
	return u, s, err
}

// readFilters reads an option that is a list of topic filters. In a URL's query a + stands for a
// space. But as a whole level it is MQTT's wildcard: a space there would silently match nothing.
func readFilters(u *brokerurl.URL, option string) []string {
	filters := u.Strings(option)
	for i, filter := range filters {
		levels := strings.Split(filter, "/")
		for j, level := range levels {
			if level == " " {
				levels[j] = "+"
			}
		}
		filters[i] = strings.Join(levels, "/")
	}
	return filters
}

// OpenPublisher returns a publisher that a URL describes:
//
//	mqtt://USER:PASSWORD@HOST:PORT?window=64&expiry=24h
func OpenPublisher(ctx context.Context, rawURL string) (*Publisher, error) {
	u, err := brokerurl.Parse(rawURL, "mqtt", "mqtts")
	if err != nil {
		return nil, fmt.Errorf("yekbar/broker/mqttbroker: %w", err)
	}
	p := PublisherConfig{
		ClientID:       u.String("client_id", ""),
		AcceptUnrouted: u.Bool("accept_unrouted", false),
		Expiry:         u.Duration("expiry", 0),
		Window:         u.Int("window", 64),
	}
	if p.Connection, err = readConnection(u); err != nil {
		return nil, err
	}
	publisher, err := NewPublisher(ctx, p)
	return publisher, u.Clean(err)
}

// readConnection reads the options of a connection. It must be called last, because
// it reports all options that were not read.
func readConnection(u *brokerurl.URL) (Connection, error) {
	c := Connection{KeepAlive: u.Duration("keep_alive", defaultKeepAlive), Reconnect: u.Duration("reconnect", time.Second)}
	if !u.Has("keep_alive") {
		c.KeepAlive = 0 // the default, with which the client pings sooner
	}
	port := "1883"
	if u.Secure() {
		port = "8883"
	}
	for _, h := range u.Hosts(port) {
		c.Servers = append(c.Servers, u.Scheme()+"://"+h)
	}
	_, _, credentialsErr := u.Credentials()
	c.Credentials = u.Credentials
	var tlsErr error
	c.TLS, tlsErr = u.TLS(nil)
	if err := errors.Join(credentialsErr, tlsErr, u.Done()); err != nil {
		return Connection{}, fmt.Errorf("yekbar/broker/mqttbroker: %w", err)
	}
	return c, nil
}
