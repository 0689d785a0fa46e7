package brokers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/freeport"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/webhook"
)

const (
	// repeatAfter is the pause before a request is repeated. Real senders wait much longer.
	repeatAfter = 300 * time.Millisecond
	// mostRefusals is after how many answers from 300 to 499 an endpoint counts as refusing.
	mostRefusals = 10
)

// ErrRefused is the error of Empty if an endpoint refuses each request, and has accepted none.
var ErrRefused = errors.New("the endpoint refuses the request again and again")

// A foreignWebhook is a sender of webhooks, and the worker is its endpoint. The sender repeats
// a request, with a new signature, until the answer is 2xx. It waits for an answer for the
// time of the lease.
type foreignWebhook struct {
	*Foreign
	sender
	endpoint  string // its URL, without options
	publisher *webhook.Publisher
	transport *http.Transport
	published map[string]bool // by ID

	ctx     context.Context // ends with Close
	posting sync.WaitGroup

	mu         sync.Mutex
	waiting    int // messages that have not got 2xx
	open       int // requests that have no answer yet
	accepted   bool
	refusals   int
	lastStatus int
	failed     error // why a message can't be sent
}

func openForeignWebhook(_ context.Context, f *Foreign, _ string) (err error) {
	q := &foreignWebhook{Foreign: f, transport: &http.Transport{DisableKeepAlives: true}, published: map[string]bool{}}
	f.foreignQueue = q
	if err := q.readURL(); err != nil {
		return UsageError{err}
	}
	if q.listens(context.Background()) {
		return UsageError{fmt.Errorf("a server listens at %s already; stop it, because verify starts the endpoint itself", f.Hosts[0])}
	}

	config := q.publisherConfig()
	config.URL = q.endpoint
	config.Timeout = f.Lease
	config.MaxSize = ForeignMaxSize
	config.Transport = q
	if q.publisher, err = webhook.NewPublisher(config); err != nil {
		return UsageError{fmt.Errorf("the option secret doesn't fit the format %s: %w", q.format, err)}
	}

	var cancel context.CancelFunc
	q.ctx, cancel = context.WithCancel(context.Background())
	f.closes(func(context.Context) {
		cancel()
		q.posting.Wait()
	})
	return nil
}

// readURL makes up a port and a secret, if the URL has none.
func (q *foreignWebhook) readURL() error {
	u, hosts := q.url, q.url.Hosts("0")
	u.Path()
	if u.Secure() || len(hosts) > 1 {
		u.Problem("use http:// and one address of this machine, such as http://127.0.0.1:3000/webhook")
	}
	q.format = u.Enum("format", formats[0], formats...)
	secret, err := u.Secret("secret")
	if err := errors.Join(err, u.Done()); err != nil {
		return err
	}
	q.secret = cmp.Or(strings.TrimSpace(secret), newWebhookSecret())
	u.Hide(q.secret)

	endpoint, err := url.Parse(strings.TrimSuffix(u.Raw(), "?"+u.Query()))
	if err != nil {
		return u.Clean(err)
	}
	host, port, _ := net.SplitHostPort(hosts[0]) // Hosts has joined them
	free, err := freeport.Take(host)
	if err != nil {
		return fmt.Errorf("%s is not an address of this machine; verify starts the endpoint itself, so use 127.0.0.1", host)
	}
	q.closes(func(context.Context) { _ = freeport.Release(free) })
	if port == "0" {
		port = strconv.Itoa(free)
	}

	endpoint.Host = net.JoinHostPort(host, port)
	q.Hosts = []string{endpoint.Host}
	q.endpoint = endpoint.String()
	q.Variables = map[string]string{"BROKER_URL": q.endpoint, "PORT": port, "WEBHOOK_SECRET": q.secret}
	return nil
}

func (q *foreignWebhook) SourceURL(string, int) string {
	return withOptions(q.endpoint, "format", q.format, "secret", q.secret, "topic", "samples")
}

// Publish returns at once. Empty says when the endpoint has accepted the message.
func (q *foreignWebhook) Publish(_ context.Context, m yekbar.Message) error {
	m, err := q.dress(m, q.published[m.ID])
	if err != nil {
		return UsageError{err}
	}
	q.published[m.ID] = true

	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting++
	q.posting.Go(func() { q.post(m) })
	return nil
}

func (q *foreignWebhook) post(m yekbar.Message) {
	err := q.publisher.Publish(q.ctx, []*yekbar.Message{&m})
	for err != nil && !yekbar.IsPermanent(err) && wait.For(q.ctx, repeatAfter) {
		err = q.publisher.Publish(q.ctx, []*yekbar.Message{&m})
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting--
	q.failed = cmp.Or(q.failed, err)
}

// RoundTrip implements http.RoundTripper for the publisher. It notes the endpoint's answers.
func (q *foreignWebhook) RoundTrip(r *http.Request) (*http.Response, error) {
	// The answer to the publisher's ping says nothing about a message.
	if r.Method == http.MethodOptions {
		return q.transport.RoundTrip(r)
	}

	r, err := q.sign(r)
	if err != nil {
		return nil, err
	}
	q.mu.Lock()
	q.open++
	q.mu.Unlock()

	answer, err := q.transport.RoundTrip(r)

	q.mu.Lock()
	defer q.mu.Unlock()
	q.open--
	if err != nil {
		return nil, err
	}
	q.lastStatus = answer.StatusCode
	switch answer.StatusCode / 100 {
	case 2:
		q.accepted = true
	case 3, 4:
		q.refusals++
	}
	return answer, nil
}

func (q *foreignWebhook) Empty(context.Context) (bool, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.noteHeld(q.open > 0)
	if !q.accepted && q.refusals >= mostRefusals {
		return false, ErrRefused
	}
	return q.waiting == 0, q.failed
}

func (q *foreignWebhook) listens(ctx context.Context) bool {
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", q.Hosts[0])
	if err == nil {
		conn.Close()
	}
	return err == nil
}

func (q *foreignWebhook) Subscribed(ctx context.Context) (bool, error) { return q.listens(ctx), nil }

// WorkersGone waits until the port is free for the next worker.
func (q *foreignWebhook) WorkersGone(ctx context.Context, all bool) error {
	const patience = 5 * time.Second
	for begin := time.Now(); all && q.listens(ctx) && wait.For(ctx, askAgain); {
		if time.Since(begin) > patience {
			return fmt.Errorf("a server still listens at %s after the worker was killed; start the endpoint directly, not in a container or as a daemon", q.Hosts[0])
		}
	}
	return ctx.Err()
}

func (q *foreignWebhook) observe(_ context.Context, s *Sightings, _ Restart) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	s.note("verify posts to %s, in the format %s.", q.endpoint, q.format)
	if q.lastStatus == 0 {
		s.note("No request has got an answer.")
		s.Likely = "The endpoint listens at another port. Write its port into --broker, or let it read the variable PORT."
		return nil
	}

	s.note("The last answer was %d %s.", q.lastStatus, http.StatusText(q.lastStatus))
	switch status := q.lastStatus; {
	case status/100 == 3, status == http.StatusNotFound, status == http.StatusMethodNotAllowed:
		s.Likely = "The endpoint has another path. Write it into --broker, with a slash at its end if it has one."
	case status/100 != 2:
		s.Likely = "The endpoint has another secret or format, or a sample doesn't fit it. " +
			"Pass verify's secret with --env 'NAME={WEBHOOK_SECRET}', or write the endpoint's own into --broker as the option secret."
	}
	return nil
}
