package webhook

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
)

// OpenSource returns a source with an HTTP server of its own. The URL names the
// address, the path and the options of Config:
//
//	http://127.0.0.1:8080/stripe?format=stripe&secret_file=/run/secrets/stripe
//	https://:8443/orders?format=cloudevents&secret_env=SECRET&tls_cert=cert.pem&tls_key=key.pem
//
// The host is the address at which the server listens. Without a host it listens at
// all addresses. With port 0 the system chooses a port; see Source.Address. Close
// stops the server.
func OpenSource(_ context.Context, rawURL string) (*Source, error) {
	u, err := brokerurl.Parse(rawURL, "http", "https")
	if err != nil {
		return nil, fmt.Errorf("yekbar/webhook: %w", err)
	}
	u.HidePath()

	c := Config{
		Topic:       u.String("topic", strings.Join(u.Path(), "/")),
		Name:        u.String("name", ""),
		Format:      enumOption(u, "format", formatNames, Standard),
		Scheme:      enumOption(u, "scheme", schemeNames, SchemeOfFormat),
		Unsigned:    u.String("unsigned", ""),
		Origins:     u.Strings("origins"),
		Verbatim:    u.Bool("verbatim", false),
		Tolerance:   u.Duration("tolerance", 5*time.Minute),
		MaxBatch:    u.Int("max_batch", 100),
		MaxRequests: u.Int("max_requests", 256),
		ReadTimeout: u.Duration("read_timeout", 10*time.Second),
		RetryAfter:  u.Duration("retry_after", 5*time.Second),
		Redelivery:  u.Duration("redelivery", 0),
	}
	c.VerbatimFrom = u.Time("verbatim_from")
	c.QueueWait = u.Duration("queue_wait", c.Format.queueWait())
	c.Wait = u.Duration("wait", c.Format.wait())

	// Without the option MaxBody must stay 0, so that New also limits all bodies together.
	maxBody := u.Size("max_body", c.Format.maxBody())
	if u.Has("max_body") {
		c.MaxBody = maxBody
	}

	hosts := u.Hosts(defaultPort(u))
	if len(hosts) > 1 {
		u.Bad("host", "has several addresses: listen at one")
	}
	secrets, err := readSecrets(u)
	tlsConfig, tlsErr := u.ServerTLS()
	if err := errors.Join(err, tlsErr, u.Done()); err != nil {
		return nil, fmt.Errorf("yekbar/webhook: %w", err)
	}
	c.Secrets = secrets

	s, err := New(c)
	if err != nil {
		return nil, u.Clean(err)
	}

	// New has checked the secrets. They are read again for each request, because their file may change.
	if len(secrets) > 0 {
		s.config.SecretsFor = func(*http.Request) ([]string, error) { return readSecrets(u) }
	}

	path := (&url.URL{Path: "/" + strings.Join(u.Path(), "/")}).Path
	s.server, err = s.listen(hosts[0], path, tlsConfig)
	if err != nil {
		return nil, fmt.Errorf("yekbar/webhook: %s: %w", u.Name(), err)
	}
	return s, nil
}

func defaultPort(u *brokerurl.URL) string {
	if u.Secure() {
		return "443"
	}
	return "80"
}

// readSecrets returns the option secret, or the lines of its file. It returns none only
// if the URL has no such option: a blank file must not make a publisher send unsigned.
func readSecrets(u *brokerurl.URL) ([]string, error) {
	text, err := u.Secret("secret")
	if err != nil {
		return nil, err
	}

	var secrets []string
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line != "" {
			u.Hide(line)
			secrets = append(secrets, line)
		}
	}

	if text != "" && len(secrets) == 0 {
		return nil, fmt.Errorf("%s: the value of secret, secret_file or secret_env has only blank lines: write the secret there", u.Name())
	}
	return secrets, nil
}

// enumOption reads an option whose values are names of a type's values.
func enumOption[T ~uint8](u *brokerurl.URL, name string, names map[T]string, def T) T {
	var values []string
	for _, v := range slices.Sorted(maps.Keys(names)) {
		values = append(values, names[v])
	}

	text := u.Enum(name, names[def], values...)
	for v, n := range names {
		if n == text {
			return v
		}
	}
	return def
}

// OpenPublisher returns a publisher that posts messages to the URL. The query has
// the options of PublisherConfig, which are not sent:
//
//	https://shop.example/hooks/{topic}?format=cloudevents&structured=true&secret_file=/run/secrets/hooks
func OpenPublisher(_ context.Context, rawURL string) (*Publisher, error) {
	u, err := brokerurl.Parse(rawURL, "http", "https")
	if err != nil {
		return nil, fmt.Errorf("yekbar/webhook: %w", err)
	}
	u.HidePath()

	c := PublisherConfig{
		Format:      enumOption(u, "format", map[Format]string{Standard: "standard", CloudEvents: "cloudevents"}, Standard),
		Structured:  u.Bool("structured", false),
		Timeout:     u.Duration("timeout", 20*time.Second),
		MaxSize:     int(u.Size("max_size", 1<<20-64<<10)),
		Concurrency: u.Int("concurrency", 16),
	}

	hosts := u.Hosts(defaultPort(u))
	if len(hosts) > 1 {
		u.Bad("host", "has several addresses: post to one")
	}
	secrets, err := readSecrets(u)
	tlsConfig, tlsErr := u.TLS(nil)
	path := u.Path()
	if err := errors.Join(err, tlsErr, u.Done()); err != nil {
		return nil, fmt.Errorf("yekbar/webhook: %w", err)
	}
	c.Secrets = secrets

	// u.Path has unescaped the parts. {topic} must stay as it is, so that the publisher finds it.
	for i, part := range path {
		if part != topicMark {
			path[i] = url.PathEscape(part)
		}
	}
	c.URL = u.Scheme() + "://" + hosts[0] + "/" + strings.Join(path, "/")

	p, err := NewPublisher(c)
	if err != nil {
		return nil, u.Clean(err)
	}

	p.currentSecrets = func() ([]string, error) { return readSecrets(u) }
	if t, ok := p.config.Transport.(*http.Transport); ok && tlsConfig != nil {
		t.TLSClientConfig = tlsConfig
	}
	return p, nil
}
