package webhook_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/webhook"
)

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// A balancer distributes requests to all sources of a subscription in turn, as if
// each were another process.
type balancer struct {
	mu   sync.Mutex
	open []*webhook.Source
	turn int
}

func (b *balancer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	var s *webhook.Source
	if len(b.open) > 0 {
		b.turn++
		s = b.open[b.turn%len(b.open)]
	}
	b.mu.Unlock()
	if s == nil {
		http.Error(w, "no source is open", http.StatusBadGateway)
		return
	}
	s.ServeHTTP(w, r)
}

// source adds a new source to the balancer. Closing it removes it.
func (b *balancer) source(c webhook.Config) (broker.Source, error) {
	s, err := webhook.New(c)
	if err != nil {
		return nil, err
	}
	b.mu.Lock()
	b.open = append(b.open, s)
	b.mu.Unlock()
	return &balanced{s, b}, nil
}

type balanced struct {
	*webhook.Source
	b *balancer
}

func (s *balanced) Close(ctx context.Context) error {
	s.b.mu.Lock()
	var rest []*webhook.Source
	for _, o := range s.b.open {
		if o != s.Source {
			rest = append(rest, o)
		}
	}
	s.b.open = rest
	s.b.mu.Unlock()
	return s.Source.Close(ctx)
}

// A sender stores messages and repeats each until it is answered 2xx, as senders of
// webhooks do. It returns an error only for a message that can't be sent at all.
type sender struct {
	*webhook.Publisher
	ctx    context.Context
	cancel context.CancelFunc
	group  sync.WaitGroup
	closed atomic.Bool
}

// beforeSend is the context key of a function that is called right before a request
// is sent.
type beforeSend struct{}

type hookTransport struct{ http.RoundTripper }

func (t hookTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if f, ok := r.Context().Value(beforeSend{}).(func()); ok {
		f()
	}
	return t.RoundTripper.RoundTrip(r)
}

func newSender(c webhook.PublisherConfig) (*sender, error) {
	c.Transport = hookTransport{client.Transport}
	c.Concurrency = 100
	p, err := webhook.NewPublisher(c)
	if err != nil {
		return nil, err
	}
	s := &sender{Publisher: p}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// KeepsOrder returns false: each message has a goroutine of its own here.
func (s *sender) KeepsOrder() bool { return false }

func (s *sender) Publish(ctx context.Context, ms []*yekbar.Message) error {
	if s.closed.Load() {
		return s.Publisher.Publish(ctx, ms)
	}
	r := &broker.PublishError{Failed: map[int]error{}}
	for i, m := range ms {
		if err := s.accept(m); err != nil {
			r.Failed[i] = err
		} else {
			r.Confirmed = append(r.Confirmed, i)
		}
	}
	if len(r.Failed) > 0 {
		return r
	}
	return nil
}

// accept returns when the first request is being sent, or when the message can't be
// sent.
func (s *sender) accept(m *yekbar.Message) error {
	left, refused := make(chan struct{}), make(chan error, 1)
	ctx := context.WithValue(s.ctx, beforeSend{}, sync.OnceFunc(func() { close(left) }))
	s.group.Go(func() {
		for {
			err := s.Publisher.Publish(ctx, []*yekbar.Message{m})
			if err == nil || ctx.Err() != nil {
				return
			}
			if yekbar.IsPermanent(err) {
				if part, ok := errors.AsType[*broker.PublishError](err); ok {
					err = part.Failed[0]
				}
				refused <- err
				return
			}
			pause := 5 * time.Millisecond
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				return
			}
		}
	})
	select {
	case <-left:
		return nil
	case err := <-refused:
		return err
	}
}

func (s *sender) Close(ctx context.Context) error {
	s.closed.Store(true)
	s.cancel()
	s.group.Wait()
	return s.Publisher.Close(ctx)
}

func fixture(t *testing.T) *brokertest.Fixture {
	b := &balancer{}
	server := httptest.NewUnstartedServer(b)
	server.Config.MaxHeaderBytes = 4 << 20 // the suite's publisher doesn't read a refusal of its headers
	server.Start()
	var senders []*sender
	t.Cleanup(func() {
		for _, s := range senders {
			_ = s.Close(context.Background()) // usually closed by the suite already
		}
		server.Close()
	})

	lease := 30 * time.Second
	if brokertest.WaitsForLease(t) {
		lease = 2 * time.Second
	}

	undecodable := []byte(`{"specversion":"1.0","id":`)
	return &brokertest.Fixture{
		Source: func(context.Context) (broker.Source, error) {
			return b.source(webhook.Config{
				Topic: "orders", Format: webhook.CloudEvents, Secrets: []string{secret}, Wait: lease, QueueWait: 50 * time.Millisecond,
				MaxBody: 2 << 20, RetryAfter: time.Second, Logger: slog.New(slog.DiscardHandler),
			})
		},
		Publisher: func(context.Context) (broker.Publisher, error) {
			s, err := newSender(webhook.PublisherConfig{URL: server.URL, Format: webhook.CloudEvents, Secrets: []string{secret}})
			senders = append(senders, s)
			return s, err
		},
		Topic: "orders",
		PublishUndecodable: func(ctx context.Context) ([]byte, error) {
			s, err := newSender(webhook.PublisherConfig{URL: server.URL, Secrets: []string{secret}})
			if err != nil {
				return nil, err
			}
			senders = append(senders, s)
			return undecodable, s.Publish(ctx, []*yekbar.Message{{ID: "m", Payload: undecodable,
				Header: yekbar.Header{{Name: "content-type", Value: []byte("application/cloudevents+json")}}}})
		},
		AnewHeaders:  []string{"webhook-signature", "webhook-timestamp"},
		HeaderValues: [][]byte{{0xff, 0x80}, []byte("é"), []byte("a  b: c%41\td")},
		FoldsNames:   true,
	}
}

func TestOnlyGitHubIsARisk(t *testing.T) {
	for format, want := range map[webhook.Format]int{webhook.GitHub: 1, webhook.CloudEvents: 0} {
		s, err := webhook.New(webhook.Config{Topic: "orders", Format: format, Secrets: []string{secret}})
		if err != nil {
			t.Fatal(err)
		}
		if risks, err := s.Risks(t.Context()); errors.Join(err, s.Close(t.Context())) != nil || len(risks) != want {
			t.Errorf("with %v, Risks returned %q, %v; want %d risks", format, risks, err, want)
		}
	}
}

// TestSuite runs the suite for all brokers. The publisher repeats requests, and a
// balancer distributes them to the sources.
func TestSuite(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) *brokertest.Fixture { return fixture(t) })
}
