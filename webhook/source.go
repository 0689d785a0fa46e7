package webhook

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// This file makes a source and keeps its queue. A request passes through these files:
//
//	handler.go    reads the request, and answers it when its messages are settled
//	signature.go  checks who sent it, with the keys of secret.go
//	decode.go     makes its messages
//	source.go     gives them to the worker
//	delivery.go   notes which ones the worker has acknowledged
//
// publisher.go lists the files for sending.

// A Source receives webhooks. It is an http.Handler: each request that it serves
// goes to Receive, and is answered when its messages are settled. Use New or
// OpenSource.
//
// # Headers of a message
//
// A message has the headers of its request, sorted by name, with names in lower
// case. Several values of a name keep their order. Headers of the connection are
// left out, and so are Authorization and Cookie, because a message that is set
// aside must not show them.
//
// Raw returns the headers that belong to the message (content-type, its ID, ce-
// attributes), an empty line and the body. For a message of a batch it returns only
// its own event.
type Source struct {
	config            Config
	keys              []key   // parsed from Config.Secrets
	server            *server // only with OpenSource
	bodies            bodyLimit
	longestRedelivery time.Duration // Capabilities.LongestRedelivery
	warnUnencoded     sync.Once     // warns of the first event whose attributes are not percent-encoded
	unencoded         atomic.Bool   // such an event has come

	mu         sync.Mutex
	closed     bool
	changed    chan struct{} // closed and replaced when the queue grows or the source closes
	queue      []*delivery   // in order of arrival; some may have been lost meanwhile
	requests   map[*request]struct{}
	inProgress map[string]*request // by messageKey
	serving    int                 // number of calls of ServeHTTP
	drained    chan struct{}       // closed when the source is closed and serving is 0
}

var (
	_ broker.Source   = (*Source)(nil)
	_ broker.Examined = (*Source)(nil)
	_ http.Handler    = (*Source)(nil)
)

// New returns a source. Give it to an HTTP server or a router; OpenSource has a
// server of its own.
//
// Set ReadHeaderTimeout on your server: reading the headers is the only part that
// the source can't limit (OpenSource uses 5 s). If you set WriteTimeout, make it
// longer than Config.QueueWait plus Config.Wait. The timeout of a proxy in front
// must be longer as well, and the proxy must not change the body. To stop, close
// the source first, then shut the server down.
func New(c Config) (*Source, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	// Both depend on what the caller has set, so they are read before the defaults.
	totalBodyBytes, longestRedelivery := c.totalBodyBytes(), c.longestRedelivery()
	c = c.withDefaults()
	keys, err := parseKeys(c.scheme(), c.Secrets)
	if err != nil {
		return nil, err
	}
	return &Source{
		config:            c,
		keys:              keys,
		bodies:            bodyLimit{max: totalBodyBytes},
		longestRedelivery: longestRedelivery,
		changed:           make(chan struct{}),
		requests:          map[*request]struct{}{},
		inProgress:        map[string]*request{},
		drained:           make(chan struct{}),
	}, nil
}

// Risks implements broker.Examined. It warns of GitHub, which never repeats a request. How
// often other senders do is unknown. It also warns after an event that needs Config.Verbatim.
func (s *Source) Risks(context.Context) ([]broker.Risk, error) {
	if s.unencoded.Load() {
		return []broker.Risk{{
			Text: "a sender doesn't percent-encode its IDs, so two of them may be read as the same one",
			Mend: "set verbatim=true, with a time after the rollout as verbatim_from",
		}}, nil
	}
	if s.config.Format != GitHub {
		return nil, nil
	}
	return []broker.Risk{gitHubRisk}, nil
}

// IsInherent implements broker.Inherent.
func (s *Source) IsInherent(r broker.Risk) bool { return r == gitHubRisk }

var gitHubRisk = broker.Risk{
	Text: "GitHub never repeats a request by itself: one that comes during a crash or an outage is lost",
	Mend: "redeliver failed deliveries within 3 days, in the webhook's settings or with GitHub's API",
}

// Capabilities declares what HTTP can do. The lease is Config.Wait, and it can't be
// extended.
func (s *Source) Capabilities() broker.Capabilities {
	return broker.Capabilities{
		Lease:             s.config.Wait,
		Order:             broker.Unordered,
		Redelivery:        s.config.Redelivery,
		LongestRedelivery: s.longestRedelivery,
		ManyTopics:        s.config.TopicOf != nil,
		Subscription:      "webhook " + s.config.Name,
	}
}

// Receive waits for messages of requests.
func (s *Source) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if limit < 1 {
		return nil, fmt.Errorf("yekbar/webhook: Receive with limit %d: at least 1 is needed", limit)
	}
	for {
		ds, changed, err := s.takeQueued(ctx, limit)
		if err != nil || len(ds) > 0 {
			return ds, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// takeQueued returns up to limit messages of the queue. If the queue is empty, it
// returns a channel that is closed when Receive must look again.
func (s *Source) takeQueued(ctx context.Context, limit int) ([]broker.Delivery, <-chan struct{}, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return nil, nil, broker.ErrClosed
	case ctx.Err() != nil:
		return nil, nil, ctx.Err()
	}
	var ds []broker.Delivery
	for bytes := 0; len(s.queue) > 0 && len(ds) < limit && bytes < broker.ReceiveBytes; {
		d := s.queue[0]
		s.queue[0] = nil
		s.queue = s.queue[1:]
		if d.state != stateQueued {
			continue
		}
		bytes += len(d.raw)
		d.state = stateReceived
		d.lease = time.AfterFunc(s.config.Wait, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			d.finish(stateLost, 0)
		})
		ds = append(ds, d)
	}
	if len(s.queue) == 0 {
		s.queue = nil
	}
	return ds, s.changed, nil
}

// wake makes all Receive calls look again. s.mu is held.
func (s *Source) wake() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// admit counts a request that is served, or refuses it. Call release when it is
// answered.
func (s *Source) admit() *refusal {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return &refusal{status: http.StatusServiceUnavailable, retryAfter: s.config.RetryAfter, text: "shutting down"}
	case s.serving >= s.config.MaxRequests:
		return &refusal{status: http.StatusServiceUnavailable, retryAfter: s.config.RetryAfter, text: "too many requests are waiting"}
	}
	s.serving++
	return nil
}

func (s *Source) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.serving--
	if s.closed && s.serving == 0 {
		close(s.drained)
	}
}

// enqueue gives the messages of a request to Receive. It refuses a copy of a
// message that is still in progress: the sender repeated the request before it was
// answered.
func (s *Source) enqueue(messages []decodedMessage, signedAt time.Time) (*request, *refusal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, &refusal{status: http.StatusServiceUnavailable, retryAfter: s.config.RetryAfter, text: "shutting down"}
	}
	req := &request{source: s, unsettled: len(messages), done: make(chan struct{}), answered: make(chan struct{})}
	for _, m := range messages {
		key := messageKey(m.message)
		if key == "" {
			continue
		}
		if other := s.inProgress[key]; other != nil && other != req {
			req.releaseKeys()
			return nil, &refusal{status: http.StatusConflict, retryAfter: s.config.RetryAfter, text: "the message is being handled"}
		}
		s.inProgress[key] = req
		req.keys = append(req.keys, key)
	}
	now := time.Now()
	for _, m := range messages {
		d := &delivery{request: req, decodedMessage: m, arrivedAt: now, signedAt: signedAt, lost: make(chan struct{})}
		req.deliveries = append(req.deliveries, d)
		s.queue = append(s.queue, d)
	}
	if req.unsettled == 0 {
		close(req.done) // an empty batch
	}
	s.requests[req] = struct{}{}
	s.wake()
	return req, nil
}

// messageKey identifies a message among those in progress. It is "" for a message
// without ID.
func messageKey(m *yekbar.Message) string {
	if m == nil || m.ID == "" {
		return ""
	}
	return m.Topic + "\x00" + m.Source + "\x00" + m.ID
}

// Close answers 503 to all requests that are not settled and to all new ones. It
// returns when every request has its answer. It also stops the server of
// OpenSource; shut down any other server after Close.
func (s *Source) Close(ctx context.Context) error {
	s.mu.Lock()
	if !s.closed {
		s.closed = true
		for req := range s.requests {
			req.loseAll()
		}
		s.queue = nil
		s.wake()
		if s.serving == 0 {
			close(s.drained)
		}
	}
	s.mu.Unlock()
	if s.server != nil {
		return s.server.close(ctx)
	}
	select {
	case <-s.drained:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("yekbar/webhook: requests are still being answered: %w", ctx.Err())
	}
}
