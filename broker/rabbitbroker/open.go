package rabbitbroker

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
)

// OpenSource opens a source that a URL describes:
//
//	amqp://USER:PASSWORD@HOST:PORT,HOST:PORT/VHOST?queue=QUEUE&option=value
//
// The virtual host is all that follows the first slash; without a path it is /. The
// port is 5672 by default, and 5671 with amqps.
//
// User and password can also be given with the options of
// [brokerurl.URL.Credentials]. Their file or variable is read again for each
// connection. Without a user, the certificate in tls_cert identifies the client.
// amqps:// uses TLS, with the options of [brokerurl.URL.TLS]. Other options of the
// connection are heartbeat (10s; a number means seconds) and name (yekbar).
//
// Options of the queue, as in SourceConfig: queue, type (quorum or classic),
// single_active (false), prefetch, delivery_limit (a number or none), ack_timeout
// (30m, or none), exchange, exchange_type (direct, topic, fanout, headers), keys,
// many_topics (false).
//
// ensure=true creates queue, exchange and bindings if they are missing. Then
// dead_letter_exchange, dead_letter_key and arguments are permitted too. arguments
// is a list with commas, such as x-max-length:1000,x-overflow:reject-publish.
func OpenSource(ctx context.Context, rawURL string) (*Source, error) {
	u, c, err := parseSourceURL(rawURL)
	if err != nil {
		return nil, err
	}
	s, err := NewSource(ctx, c)
	return s, u.Clean(err)
}

// OpenPublisher opens a publisher that a URL describes. The connection is written
// as for OpenSource. Its options, as in PublisherConfig, are exchange (the default
// exchange), window (256), confirm_timeout (30s) and max_message_size (the server's
// default).
func OpenPublisher(ctx context.Context, rawURL string) (*Publisher, error) {
	u, c, err := parsePublisherURL(rawURL)
	if err != nil {
		return nil, err
	}
	p, err := NewPublisher(ctx, c)
	return p, u.Clean(err)
}

func parseSourceURL(rawURL string) (*brokerurl.URL, SourceConfig, error) {
	u, err := brokerurl.Parse(rawURL, "amqp", "amqps")
	if err != nil {
		return nil, SourceConfig{}, fmt.Errorf("yekbar/broker/rabbitbroker: %w", err)
	}

	c := SourceConfig{
		Queue:              u.String("queue", ""),
		Type:               QueueType(u.Enum("type", string(Quorum), string(Quorum), string(Classic))),
		SingleActive:       u.Bool("single_active", false),
		Prefetch:           u.Int("prefetch", 0),
		ManyTopics:         u.Bool("many_topics", false),
		Exchange:           u.String("exchange", ""),
		ExchangeType:       u.Enum("exchange_type", "", "direct", "topic", "fanout", "headers"),
		Keys:               u.Strings("keys"),
		Ensure:             u.Bool("ensure", false),
		DeadLetterExchange: u.String("dead_letter_exchange", ""),
		DeadLetterKey:      u.String("dead_letter_key", ""),
		DeliveryLimit:      orNone(u, "delivery_limit", u.Int),
		Arguments:          arguments(u),
		AckTimeout:         orNone(u, "ack_timeout", func(name string, _ time.Duration) time.Duration { return u.Duration(name, defaultAckTimeout) }),
	}

	if c.Queue == "" {
		u.Bad("queue", "is missing: name the queue, as ?queue=orders")
	}
	if !c.Ensure {
		for _, name := range []string{"dead_letter_exchange", "dead_letter_key", "arguments"} {
			if u.Has(name) {
				u.Bad(name, "is only for a queue that the source creates: add ensure=true, or leave it out")
			}
		}
	}

	c.Connection, err = readConnection(u)
	if err != nil {
		return nil, SourceConfig{}, err
	}
	return u, c, c.Validate()
}

func parsePublisherURL(rawURL string) (*brokerurl.URL, PublisherConfig, error) {
	u, err := brokerurl.Parse(rawURL, "amqp", "amqps")
	if err != nil {
		return nil, PublisherConfig{}, fmt.Errorf("yekbar/broker/rabbitbroker: %w", err)
	}

	c := PublisherConfig{
		Exchange:       u.String("exchange", ""),
		Window:         u.Int("window", defaultWindow),
		ConfirmTimeout: u.Duration("confirm_timeout", defaultConfirmTimeout),
		MaxMessageSize: int(u.Size("max_message_size", 0)),
	}

	c.Connection, err = readConnection(u)
	if err != nil {
		return nil, PublisherConfig{}, err
	}
	return u, c, c.Validate()
}

// readConnection reads the options of a connection. It must be called last, because
// it reports all options that were not read.
func readConnection(u *brokerurl.URL) (ConnectionConfig, error) {
	port := "5672"
	if u.Secure() {
		port = "5671"
	}
	c := ConnectionConfig{Hosts: u.Hosts(port), VHost: strings.Join(u.Path(), "/"), Heartbeat: readHeartbeat(u), Name: u.String("name", "yekbar")}

	user, password, credentialsErr := u.Credentials()
	onlyToken := password != "" && !u.Has("tls_cert") // OAuth 2 needs no user

	var tlsErr error
	c.TLS, tlsErr = u.TLS(nil)

	if user != "" || onlyToken {
		c.Credentials = func() (string, string, error) { return u.Credentials() }
	} else if credentialsErr == nil && !u.Has("tls_cert") {
		credentialsErr = fmt.Errorf("%s: the URL has no user: write USER:PASSWORD@ before the host, or name a client certificate with tls_cert and tls_key", u.Name())
	}

	if err := errors.Join(credentialsErr, tlsErr, u.Done()); err != nil {
		return ConnectionConfig{}, fmt.Errorf("yekbar/broker/rabbitbroker: %w", err)
	}
	return c, nil
}

// readHeartbeat also accepts a number of seconds, as RabbitMQ's own clients do.
func readHeartbeat(u *brokerurl.URL) time.Duration {
	if u.Has("heartbeat") {
		if seconds, err := strconv.ParseUint(u.String("heartbeat", ""), 10, 16); err == nil {
			return time.Duration(seconds) * time.Second
		}
	}
	return u.Duration("heartbeat", defaultHeartbeat)
}

// orNone reads an option that may be "none", which means NoLimit.
func orNone[T int | time.Duration](u *brokerurl.URL, name string, read func(name string, def T) T) T {
	if u.Has(name) && u.String(name, "") == "none" {
		return NoLimit
	}
	return read(name, 0)
}

// arguments reads NAME:VALUE,NAME:VALUE. Whole numbers, true and false get the
// matching type; all other values are texts.
func arguments(u *brokerurl.URL) map[string]any {
	args := map[string]any{}
	for _, pair := range u.Strings("arguments") {
		name, value, ok := strings.Cut(pair, ":")
		if !ok || name == "" {
			u.Bad("arguments", "has %q: use NAME:VALUE, such as x-max-length:1000", pair)
			continue
		}
		if n, err := strconv.ParseInt(value, 10, 64); err == nil {
			args[name] = n
		} else if value == "true" || value == "false" {
			args[name] = value == "true"
		} else {
			args[name] = value
		}
	}
	return args
}
