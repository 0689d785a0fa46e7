package kafkabroker

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokerurl"
)

const defaultPort = "9092"

// OpenSource opens a source by URL.
//
//	kafka://HOST:PORT,HOST:PORT/TOPIC,TOPIC/GROUP?option=value
//
// The default port is 9092. kafkas:// or kafka+tls:// uses TLS, with the options of
// [brokerurl.URL.TLS]. User and password are before the hosts or in the options of
// [brokerurl.URL.Credentials]. The option sasl is the mechanism: scram-sha-512 (the
// default), scram-sha-256, or plain, which needs TLS.
//
// The other options are start (earliest), read_uncommitted (false), protocol (classic),
// instance, session (45s), rebalance (1m), drain (20s), max_ahead (10000) and fetch (8MiB);
// see SourceConfig. start_time is a time for [StartAt], and replaces start.
// With ensure=true, topics that don't exist are created, with partitions
// and replication (the broker's defaults); see TopicConfig. An existing topic may have more
// partitions. If it has fewer replicas, that is one of the source's Risks.
//
// It returns a *Source, or with protocol=share a *ShareSource. A ShareSource has the
// options start, read_uncommitted, fetch, lock and deliveries; the defaults of the last two
// are the group's settings (see ShareConfig). With ensure=true it also changes the group's
// settings.
func OpenSource(ctx context.Context, rawURL string) (broker.Source, error) {
	return OpenSourceWith(ctx, rawURL)
}

// OpenSourceWith is OpenSource with further options for the client library, such as a
// dialer. They come after those of the URL.
func OpenSourceWith(ctx context.Context, rawURL string, options ...kgo.Opt) (broker.Source, error) {
	u, err := parse(rawURL)
	if err != nil {
		return nil, err
	}

	// The options of both kinds of groups are read, so that one of the wrong kind gets advice.
	c := readSourceConfig(u)
	share := readShareConfig(u, c)
	isShare := c.Protocol == Share
	if isShare {
		refuseOptions(u, "is for a consumer group: leave it out, or leave out protocol=share", "start_time", "instance", "session", "rebalance", "drain", "max_ahead")
	} else {
		refuseOptions(u, "is for a share group: add protocol=share, or leave it out", "lock", "deliveries")
	}

	ensure := u.Bool("ensure", false)
	topic := TopicConfig{Partitions: u.Int("partitions", 0), Replication: u.Int("replication", 0)}
	if !ensure {
		refuseOptions(u, "is for topics that are created: add ensure=true, or leave it out", "partitions", "replication")
	}

	c.Brokers, c.Options, err = readURL(u)
	if err != nil {
		return nil, err
	}
	c.Options = append(c.Options, options...)
	share.Brokers = c.Brokers
	share.Options = c.Options

	// An invalid configuration must not create topics.
	if isShare {
		err = share.Validate()
	} else {
		err = c.Validate()
	}
	if err != nil {
		return nil, u.Clean(err)
	}

	if ensure {
		topic.Brokers = c.Brokers
		topic.Topics = c.Topics
		topic.Options = c.Options
		if err := ensureTopics(ctx, topic, true); err != nil {
			return nil, u.Clean(err)
		}
	}

	if isShare {
		return openShare(ctx, u, share, ensure, topic.Replication)
	}

	s, err := NewSource(ctx, c)
	if err != nil {
		return nil, u.Clean(err)
	}
	s.replication = topic.Replication
	s.ensures = ensure
	return s, nil
}

// readSourceConfig reads the path of a URL, and the options of a consumer group.
func readSourceConfig(u *brokerurl.URL) SourceConfig {
	path := u.PathNames("TOPICS", "GROUP")
	c := SourceConfig{
		Topics:          split(path[0]),
		Group:           path[1],
		Start:           readStart(u),
		ReadUncommitted: u.Bool("read_uncommitted", false),
		Protocol:        Protocol(u.Enum("protocol", string(Classic), string(Classic), string(Consumer), string(Share))),
		Instance:        u.String("instance", ""),
		Session:         u.Duration("session", defaultSession),
		Drain:           u.Duration("drain", defaultDrain),
		MaxAhead:        u.Int("max_ahead", defaultMaxAhead),
		FetchBytes:      int(u.Size("fetch", defaultFetch)),
	}
	c.Rebalance = u.Duration("rebalance", max(defaultRebalance, 2*c.Drain))
	return c
}

// readShareConfig reads the options of a share group. Those that both kinds of groups have come
// from c.
func readShareConfig(u *brokerurl.URL, c SourceConfig) ShareConfig {
	return ShareConfig{
		Topics:          c.Topics,
		Group:           c.Group,
		Start:           c.Start,
		ReadUncommitted: c.ReadUncommitted,
		FetchBytes:      c.FetchBytes,
		Lock:            u.Duration("lock", 0),
		Deliveries:      u.Int("deliveries", 0),
	}
}

// refuseOptions notes a problem for each of these options that the URL has. readURL returns the
// problems.
func refuseOptions(u *brokerurl.URL, why string, options ...string) {
	for _, name := range options {
		if u.Has(name) {
			u.Bad(name, why)
		}
	}
}

func openShare(ctx context.Context, u *brokerurl.URL, c ShareConfig, ensure bool, replication int) (broker.Source, error) {
	if ensure {
		if err := EnsureShareGroup(ctx, c); err != nil {
			return nil, u.Clean(err)
		}
	}

	s, err := NewShareSource(ctx, c)
	if err != nil {
		return nil, u.Clean(err)
	}
	s.replication = replication
	s.ensures = ensure
	return s, nil
}

// OpenPublisher opens a publisher by URL. The URL is that of OpenSource without the group:
// kafka://HOST:PORT/TOPIC,TOPIC. MaxSize is for these topics, which may be left out. The
// options are timeout (10s), compression (snappy) and partitioner (java); see
// PublisherConfig.
func OpenPublisher(ctx context.Context, rawURL string) (*Publisher, error) {
	u, err := parse(rawURL)
	if err != nil {
		return nil, err
	}

	c := PublisherConfig{
		Timeout:     u.Duration("timeout", defaultTimeout),
		Compression: u.Enum("compression", "snappy", "snappy", "none", "gzip", "lz4", "zstd"),
	}
	// A publisher is more careful if nobody has chosen its partitioner.
	partitioner := u.Enum("partitioner", string(Java), string(Java), string(Sarama), string(SaramaReference), string(Librdkafka))
	if u.Has("partitioner") {
		c.Partitioner = Partitioner(partitioner)
	}
	if len(u.Path()) > 0 {
		c.Topics = split(u.PathNames("TOPICS")[0])
	}

	c.Brokers, c.Options, err = readURL(u)
	if err != nil {
		return nil, err
	}

	p, err := NewPublisher(ctx, c)
	return p, u.Clean(err)
}

func parse(rawURL string) (*brokerurl.URL, error) {
	u, err := brokerurl.Parse(rawURL, "kafka", "kafkas", "kafka+tls")
	if err != nil {
		return nil, fmt.Errorf("yekbar/broker/kafkabroker: %w", err)
	}
	return u, nil
}

func split(names string) []string {
	if names == "" {
		return nil // URL.Done reports it
	}
	return strings.Split(names, ",")
}

// ClientOptions returns the brokers and the options of the client library for a URL of
// OpenSource, whatever its path is. It returns an error if the URL has other options.
func ClientOptions(u *brokerurl.URL) (brokers []string, options []kgo.Opt, err error) {
	u.Path()
	return readURL(u)
}

// readURL reads the brokers and the options of a connection. Call it last: it refuses all
// options that have not been read before.
func readURL(u *brokerurl.URL) (brokers []string, options []kgo.Opt, err error) {
	brokers = u.Hosts(defaultPort)
	options, err = connectOptions(u)
	if err := errors.Join(err, u.Done()); err != nil {
		return nil, nil, fmt.Errorf("yekbar/broker/kafkabroker: %w", err)
	}
	return brokers, options, nil
}

// connectOptions reads the credentials and the TLS configuration.
func connectOptions(u *brokerurl.URL) ([]kgo.Opt, error) {
	// All options are read before the first return, or URL.Done would also report them as unknown.
	user, password, credentialsErr := u.Credentials()
	tlsConfig, tlsErr := u.TLS(nil)
	hasMechanism := u.Has("sasl")
	mechanism := u.Enum("sasl", "scram-sha-512", "scram-sha-512", "scram-sha-256", "plain")
	if err := errors.Join(credentialsErr, tlsErr); err != nil {
		return nil, err
	}

	var options []kgo.Opt
	if tlsConfig != nil {
		options = append(options, dialTLS(tlsConfig))
	}

	switch {
	case user == "" && password == "":
		if hasMechanism {
			u.Bad("sasl", "needs a user and a password")
		}
		return options, nil
	case user == "" || password == "":
		return nil, fmt.Errorf("%s: it has only a user or only a password: use both, or none", u.Name())
	case mechanism == "plain" && tlsConfig == nil:
		return nil, fmt.Errorf("%s: sasl=plain sends the password unencrypted: use kafkas://", u.Name())
	}
	return append(options, saslOption(u, mechanism)), nil
}

// saslOption has the client library log in with the URL's credentials. They are read again for
// each connection, because a file may have a new password.
func saslOption(u *brokerurl.URL, mechanism string) kgo.Opt {
	scramAuth := func(context.Context) (scram.Auth, error) {
		user, password, err := u.Credentials()
		return scram.Auth{User: user, Pass: password}, err
	}
	plainAuth := func(context.Context) (plain.Auth, error) {
		user, password, err := u.Credentials()
		return plain.Auth{User: user, Pass: password}, err
	}

	switch mechanism {
	case "plain":
		return kgo.SASL(plain.Plain(plainAuth))
	case "scram-sha-256":
		return kgo.SASL(scram.Sha256(scramAuth))
	default:
		return kgo.SASL(scram.Sha512(scramAuth))
	}
}
