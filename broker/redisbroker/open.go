package redisbroker

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
)

const (
	defaultPort = "6379"
	// maxIdle is how long an unused connection stays in the pool. If the server has moved, each
	// old connection would otherwise cost one call its whole timeout.
	maxIdle = 15 * time.Second
)

// OpenSource opens a source by URL. Closing the source also closes its client.
//
//	redis://USER:PASSWORD@HOST:PORT/STREAM/GROUP?lease=30s
//
// rediss:// uses TLS. With ensure=true, the stream and the group are created unless they
// exist. The package's documentation lists all options.
func OpenSource(ctx context.Context, rawURL string) (*Source, error) {
	u, err := brokerurl.Parse(rawURL, "redis", "rediss")
	if err != nil {
		return nil, fmt.Errorf("yekbar/broker/redisbroker: %w", err)
	}

	names := u.PathNames("STREAM", "GROUP")
	if db, ok := databaseInPath(u); ok {
		u.Problem("write the number of the database as an option: /STREAM/GROUP?db=%d", db)
	}
	c := SourceConfig{
		Stream:          names[0],
		Group:           names[1],
		Lease:           u.Duration("lease", defaultLease),
		Start:           u.String("start", "0"),
		Payload:         u.String("payload_field", defaultPayload),
		ID:              u.String("id_field", ""),
		RemoveConsumers: u.Duration("remove_consumers", defaultRemove),
	}
	ensure := u.Bool("ensure", false)
	if !ensure && u.Has("start") {
		u.Bad("start", "is for a group that is created: add ensure=true, or leave it out")
	}

	client, err := open(u, c.Validate)
	if err != nil {
		return nil, err
	}

	created := false
	if ensure {
		created, err = ensureGroup(ctx, client, c)
	}
	var s *Source
	if err == nil {
		s, err = NewSource(ctx, client, c)
	}
	if err != nil {
		return nil, u.Clean(errors.Join(fmt.Errorf("%s: %w", u.Name(), err), client.Close()))
	}

	s.ownedClient = client
	s.ensures = ensure
	s.createdGroup = created
	return s, nil
}

// OpenPublisher opens a publisher by URL. Closing it also closes its client. The URL may
// have a stream and a group, but they have no effect: each message's Topic names the
// stream. A path that looks like the number of a database is refused, unless the URL has db.
func OpenPublisher(ctx context.Context, rawURL string) (*Publisher, error) {
	u, err := brokerurl.Parse(rawURL, "redis", "rediss")
	if err != nil {
		return nil, fmt.Errorf("yekbar/broker/redisbroker: %w", err)
	}

	if db, ok := databaseInPath(u); ok && db != 0 && !u.Has("db") {
		u.Problem("the path selects no database, so messages would go to database 0: replace the path with the option db=%d, or remove it", db)
	}

	c := PublisherConfig{
		Payload:       u.String("payload_field", defaultPayload),
		MaxLen:        int64(u.Int("max_len", 0)),
		CreateStreams: u.Bool("create_streams", false),
		MaxSize:       int(u.Size("max_size", 0)),
		AllowVolatile: u.Bool("allow_volatile", false),
	}

	client, err := open(u, c.Validate)
	if err != nil {
		return nil, err
	}

	p, err := NewPublisher(ctx, client, c)
	if err != nil {
		return nil, u.Clean(errors.Join(fmt.Errorf("%s: %w", u.Name(), err), client.Close()))
	}
	p.ownedClient = client
	return p, nil
}

// databaseInPath returns the number that begins a path such as /2 or /2/STREAM/GROUP. Other
// clients of Redis read it as the database. Here the path names the stream, so such a URL
// is ambiguous.
func databaseInPath(u *brokerurl.URL) (db int, ok bool) {
	path := u.Path()
	isStreamAndGroup := len(path) == 2 && path[1] != ""
	if isStreamAndGroup || len(path) == 0 {
		return 0, false
	}

	db, err := strconv.Atoi(path[0])
	return db, err == nil
}

// credentials returns the user and the password of a URL. They are read again for each
// connection, because a file may have a new password. If they can't be read, the server refuses
// the connection.
func credentials(u *brokerurl.URL) (user, password string) {
	user, password, _ = u.Credentials()

	// redis-cli reads redis://WORD@HOST as a password. A user without a password can't log in,
	// except by a certificate.
	userIsPassword := password == "" && !u.Has("username") && !u.Has("tls_cert")
	if userIsPassword {
		return "", user
	}
	return user, password
}

// Client returns a client for a URL of OpenSource, whatever its path is. It does not
// connect. The caller closes the client.
func Client(u *brokerurl.URL) (*redis.Client, error) {
	u.Path() // marks the path as read, so that u.Done accepts it
	return open(u, func() error { return nil })
}

// open returns a client for a URL if the URL has no errors and validate returns nil. It
// does not connect.
func open(u *brokerurl.URL, validate func() error) (*redis.Client, error) {
	hosts := u.Hosts(defaultPort)
	var hostsErr error
	if len(hosts) > 1 {
		hostsErr = fmt.Errorf("%s: it names several hosts: for Sentinel or a cluster, create a client of go-redis, and pass it to NewSource or NewPublisher", u.Name())
	}

	db := u.Int("db", 0)
	timeout := u.Duration("timeout", 5*time.Second)
	pool := u.Int("pool", 0)
	_, _, credentialsErr := u.Credentials()
	tlsConfig, tlsErr := u.TLS(nil)

	if err := errors.Join(hostsErr, credentialsErr, tlsErr, u.Done()); err != nil {
		return nil, fmt.Errorf("yekbar/broker/redisbroker: %w", err)
	}
	if err := validate(); err != nil {
		return nil, fmt.Errorf("%s: %w", u.Name(), err)
	}

	return redis.NewClient(&redis.Options{
		Addr:                hosts[0],
		CredentialsProvider: func() (user, password string) { return credentials(u) },
		DB:                  db,
		TLSConfig:           tlsConfig,
		Dialer:              dialer(timeout, tlsConfig),
		DialTimeout:         timeout,
		ReadTimeout:         timeout,
		WriteTimeout:        timeout,
		PoolSize:            pool,
		MaxRetries:          -1, // none; 0 would mean the library's default
		DialerRetries:       1,  // counts the first attempt
		ConnMaxIdleTime:     maxIdle,
		// Hosted servers may lack the command CLIENT, so connections have no name either.
		DisableIdentity: true,
		// These notifications exist only in Redis' own cloud. With other servers, the
		// client library would log an error.
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}), nil
}
