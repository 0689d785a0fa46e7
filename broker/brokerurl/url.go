package brokerurl

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// A URL is the address of a broker, with options. It is safe for concurrent use.
type URL struct {
	raw          string
	scheme       string
	user         string
	password     string
	hasUser      bool
	hasPassword  bool
	userIsSecret bool     // the user may be a token
	authority    [2]int   // where the hosts begin and end in raw
	hosts        []string // as written
	path         string   // as written
	segments     []string // parts of the path, unescaped
	query        string   // as written
	given        []givenOption

	anonymousTLS atomic.Bool // TLS has returned a configuration without a client certificate
	pathHidden   atomic.Bool // see HidePath

	mu         sync.Mutex
	asked      []Option // the options that the adapter knows
	problems   []error
	secrets    []string // texts that Clean replaces
	askedUser  bool
	askedPath  bool
	askedHosts bool
}

// A givenOption is an option that the URL has.
type givenOption struct {
	name, value string
	// afterSecret: a secret option stands before this one. If the secret has a
	// & that was not written as %26, the name of this option is a part of the
	// secret.
	afterSecret bool
}

// Scheme returns the scheme in lower case.
func (u *URL) Scheme() string { return u.scheme }

// Secure reports whether the scheme asks for TLS. These do: kafkas, amqps,
// rediss, mqtts, https, wss, tls, sqs, and all that end in +tls.
func (u *URL) Secure() bool {
	switch u.scheme {
	case "kafkas", "amqps", "rediss", "mqtts", "https", "wss", "tls", "sqs":
		return true
	}
	return strings.HasSuffix(u.scheme, "+tls")
}

// Hosts returns the servers as HOST:PORT. A host without a port gets
// defaultPort. If the URL has no host, Done reports that.
func (u *URL) Hosts(defaultPort string) []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.hosts) == 0 && !u.askedHosts {
		u.problems = append(u.problems, errors.New("it names no host"))
	}
	u.askedHosts = true
	hosts := slices.Clone(u.hosts)
	for i, h := range hosts {
		if strings.HasSuffix(h, "]") || !strings.Contains(h, ":") {
			hosts[i] = net.JoinHostPort(strings.Trim(h, "[]"), defaultPort)
		}
	}
	return hosts
}

// Path returns the parts of the path, unescaped: for "/%2F/orders" it returns
// "/" and "orders", for "" and "/" nothing.
func (u *URL) Path() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.askedPath = true
	return slices.Clone(u.segments)
}

// PathNames returns the parts of the path, one for each name in form. The names
// are for the error text: PathNames("STREAM", "DURABLE"). If the path has more
// or fewer parts, or an empty one, PathNames returns empty strings, and Done
// reports the problem.
func (u *URL) PathNames(form ...string) []string {
	parts := u.Path()
	if len(parts) != len(form) || slices.Contains(parts, "") {
		u.Problem("the path is %q: use /%s, and write a / in a name as %%2F", u.path, strings.Join(form, "/"))
		return make([]string, len(form))
	}
	return parts
}

// Query returns the options as they were written, including secrets. It is for
// a library with options of its own.
func (u *URL) Query() string { return u.query }

// Raw returns the URL as it was parsed, including secrets.
func (u *URL) Raw() string { return u.raw }

// Has reports whether the URL has an option. Unlike the other methods, it
// doesn't make the option known to Done.
func (u *URL) Has(name string) bool {
	return slices.ContainsFunc(u.given, func(g givenOption) bool { return g.name == name })
}

// Name returns the scheme, user, hosts and path, for error texts and logs. It
// never has a secret: options and password are left out, and a user that may be
// a token too.
func (u *URL) Name() string {
	var b strings.Builder
	b.WriteString(u.scheme + ":")
	if u.authority != [2]int{} {
		b.WriteString("//")
	}
	if u.hasUser && !u.userIsSecret && u.user != "" {
		b.WriteString(url.QueryEscape(u.user) + "@")
	}
	b.WriteString(strings.Join(u.hosts, ","))
	if u.pathHidden.Load() && len(u.segments) > 0 {
		b.WriteString("/…")
	} else {
		b.WriteString(u.path)
	}
	return b.String()
}

// HidePath makes Name leave out the path. Call it if the path may be a secret, as that of
// a webhook often is.
func (u *URL) HidePath() { u.pathHidden.Store(true) }

// Format writes Name for every verb of package fmt, so that a URL in a log
// shows no secret.
func (u *URL) Format(s fmt.State, _ rune) {
	_, _ = io.WriteString(s, u.Name()) // fmt ignores this error too
}

// Via returns the URL, including secrets, with address (HOST:PORT) instead of
// its hosts. Use it to connect through a tunnel or proxy. With TLS, the
// server's certificate must still be that of the first host.
func (u *URL) Via(address string) string {
	if u.authority == [2]int{} {
		return u.raw
	}
	via := u.raw[:u.authority[0]] + address + u.raw[u.authority[1]:]
	if u.Secure() && len(u.hosts) > 0 && !u.Has("tls_server_name") {
		host := u.hosts[0]
		if h, _, err := net.SplitHostPort(host); err == nil {
			host = h
		}
		separator := "?"
		if strings.Contains(via, "?") {
			separator = "&"
		}
		via += separator + "tls_server_name=" + url.QueryEscape(strings.Trim(host, "[]"))
	}
	return via
}
