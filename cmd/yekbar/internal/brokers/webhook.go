package brokers

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/internal/probe/freeport"
	"github.com/yekbar-go/yekbar/webhook"
)

var webhookKind = &kind{
	name:         "webhooks",
	schemes:      []string{"http", "https"},
	subscription: "http://:PORT/PATH",
	server:       "http://HOST",
	open: func(ctx context.Context, rawURL, _ string) (broker.Source, error) {
		return webhook.OpenSource(ctx, rawURL)
	},
	makeQueue:     makeWebhookQueue,
	listens:       true,
	senderRetries: webhookRetries,
	cannotRewind:  "webhooks can't be delivered again on request. After a restore of the database, ask the sender for what it sent since the restored moment",
}

// webhookRetries returns for how long a sender retries, by the format in the URL.
func webhookRetries(u *brokerurl.URL) (usual, longest time.Duration) {
	c := webhook.Config{Topic: "t", Unsigned: "this source is never opened", Redelivery: u.Duration("redelivery", 0)}
	name := u.String("format", webhook.Standard.String())
	for _, f := range []webhook.Format{webhook.GitHub, webhook.Stripe, webhook.Shopify, webhook.CloudEvents} {
		if f.String() == name {
			c.Format = f
		}
	}
	s, err := webhook.New(c)
	if err != nil {
		return 0, 0 // the workers refuse to start with this URL, and say why
	}
	caps := s.Capabilities()
	return caps.Redelivery, caps.LongestRedelivery
}

// newWebhookSecret returns a secret that all formats accept.
func newWebhookSecret() string {
	key := make([]byte, 32)
	rand.Read(key)
	return "whsec_" + base64.StdEncoding.EncodeToString(key)
}

// makeWebhookQueue chooses a free port for each worker. The shop posts the
// messages to the workers in turn, through the links if there are any.
func makeWebhookQueue(_ context.Context, u *brokerurl.URL, run Run) (*Queue, error) {
	if u.Scheme() != "http" || len(u.Path()) > 0 || len(u.Hosts("80")) != 1 {
		u.Problem("use http://127.0.0.1, or another address of this machine: each worker listens on its own port")
	}
	if err := u.Done(); err != nil {
		return nil, err
	}
	host, _, err := net.SplitHostPort(u.Hosts("80")[0])
	if err != nil {
		return nil, err
	}
	secret := newWebhookSecret()
	path := "yekbar-demo-" + run.Name
	p := &Queue{
		Topic: path, Persists: true, Subscribers: true, Undecodable: makeUndecodable("Content-Type"),
		// A worker records only for redelivered messages that it began with
		// them. A source treats a message as redelivered if its time is long
		// before its signature.
		Suspect: func(m *yekbar.Message) { m.Time = time.Now().Add(-time.Minute) },
		Backlog: func(context.Context) (Backlog, error) { return Backlog{Whole: true}, nil },
	}
	for range run.Workers {
		port, err := freeport.Take(host)
		if err != nil {
			return nil, fmt.Errorf("find a port for a worker: %w", err)
		}
		p.Targets = append(p.Targets, net.JoinHostPort(host, strconv.Itoa(port)))
	}
	spread := &spreadPublisher{path: path, secret: secret, addresses: p.Targets}
	p.Publisher = spread
	p.Source = func(n int, via []string) (string, string) {
		spread.redirect(via)
		return withOptions("http://"+p.Targets[n-1]+"/"+path, "format", "cloudevents", "secret", secret, "name", "yekbar-demo",
			"wait", (2 * run.Lease).String(), "retry_after", "1s"), ""
	}
	return p, nil
}

// A spreadPublisher posts the messages to several addresses in turn. If one address
// refuses a message, the next attempt posts it to another one.
type spreadPublisher struct {
	path, secret string

	mu        sync.Mutex
	addresses []string
	next      int
	all       []*webhook.Publisher // made by the first Publish
}

var _ broker.Publisher = (*spreadPublisher)(nil)

// redirect replaces the addresses by those of links. It has no effect after the
// first Publish.
func (s *spreadPublisher) redirect(via []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(via) > 0 && s.all == nil {
		s.addresses = via
	}
}

func (s *spreadPublisher) publishers() ([]*webhook.Publisher, int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.all) < len(s.addresses) {
		p, err := webhook.NewPublisher(webhook.PublisherConfig{
			URL: "http://" + s.addresses[len(s.all)] + "/" + s.path, Format: webhook.CloudEvents, Secrets: []string{s.secret},
			Timeout: 15 * time.Second, Concurrency: 8,
		})
		if err != nil {
			return nil, 0, err
		}
		s.all = append(s.all, p)
	}
	s.next++
	return s.all, s.next, nil
}

// Publish implements broker.Publisher.
func (s *spreadPublisher) Publish(ctx context.Context, ms []*yekbar.Message) error {
	all, first, err := s.publishers()
	if err != nil {
		return err
	}
	errs := make([]error, len(ms))
	var posting sync.WaitGroup
	for k, p := range all {
		posting.Go(func() {
			var mine []*yekbar.Message
			var at []int
			for i := range ms {
				if (i+first)%len(all) == k {
					mine, at = append(mine, ms[i]), append(at, i)
				}
			}
			err := p.Publish(ctx, mine)
			for n, i := range at {
				if part, ok := errors.AsType[*broker.PublishError](err); ok {
					errs[i] = part.Failed[n]
				} else {
					errs[i] = err
				}
			}
		})
	}
	posting.Wait()
	return adapter.Result(errs, nil)
}

// MaxSize implements broker.Publisher.
func (s *spreadPublisher) MaxSize() int { return 1<<20 - 64<<10 }

// Close implements broker.Publisher.
func (s *spreadPublisher) Close(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, p := range s.all {
		errs = append(errs, p.Close(ctx))
	}
	return errors.Join(errs...)
}
