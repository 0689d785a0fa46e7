package webhook

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/run/bodylimit"
	"github.com/yekbar-go/yekbar/internal/run/hang"
	"github.com/yekbar-go/yekbar/push"
)

// How the adapter works
//
// There is no broker, and the source stores nothing. An open request is the delivery, and its
// answer is the acknowledgement. A push.Source has the queue, the leases and the deliveries; see
// the overview in push/source.go.
//
// # From the request to the worker and back
//
//  1. Admit (this file). ServeHTTP refuses the request if the source is closed or full.
//  2. Read (handler.go). It checks the headers, reads the body within the limits of bodylimit.go,
//     and verifies the signature (signature.go, secret.go).
//  3. Decode (decode.go). The request becomes one message, or several if it is a batch.
//  4. Reserve (this file). If an equal message with an ID is in progress, the request is answered 409.
//  5. Deliver (handler.go). The messages wait up to Config.QueueWait for Receive. The worker then
//     has Config.Wait to settle each of them.
//  6. Answer (handler.go). If the worker has acknowledged all messages, the answer is 204.
//     Otherwise it is 503, and the longest delay of a Nack becomes Retry-After. So a give-back only
//     asks the sender to repeat the request.
//
// A message is acknowledged when the sender reads the 204. The source never learns that. The last
// Ack of a request waits until the answer is written, and returns nil even if writing fails.
//
// # A lost connection
//
// If the sender hangs up after its body was read, the worker keeps the messages, because the sender
// may never repeat them. If it does repeat them, it gets 409 while they are in progress. Later the
// claims make them duplicates.
//
// A message that is not settled within Config.Wait is lost to the worker, and its request gets 503.
// A late Ack returns broker.ErrLost. The transaction may have committed all the same.
//
// # A stop
//
// Close refuses new requests, takes the unsettled deliveries from the worker, and waits until every
// admitted request has its answer. A source of OpenSource also stops its server (server.go).
//
// # Goroutines and locks
//
// All steps run in the goroutine that the HTTP server has started for the request. Source.mu guards
// the count of requests and the messages in progress. It is never held during I/O.
//
// # Publishing
//
// Publish (publisher.go) posts each message in a request of its own, which encode.go makes and
// signs. A message counts as sent when the receiver answers 2xx. errors.go says what each other
// answer means for the message.
//
// # Words
//
//   - Sender: the system that posts to a source. Receiver: the system to which a publisher posts.
//   - Refusal: an answer of the source other than success.
//   - Handshake: a request without a message, with which a sender tests the endpoint (handshake.go).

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
	queue             *push.Source
	keys              []key   // parsed from Config.Secrets
	server            *server // only with OpenSource
	bodies            bodylimit.Limit
	longestRedelivery time.Duration // Capabilities.LongestRedelivery
	warnUnencoded     sync.Once     // warns of the first event whose attributes are not percent-encoded
	unencoded         atomic.Bool   // such an event has come
	reportRefusal     atomic.Pointer[func(why error)]

	mu         sync.Mutex
	closed     bool
	inProgress map[string]bool // the messages of open requests, by messageKey
	serving    int             // requests that were admitted and are not answered
	drained    chan struct{}   // closed when the source is closed and serving is 0

	hangs hang.Watch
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
	totalBodyBytes := c.totalBodyBytes()
	longestRedelivery := c.longestRedelivery()
	c = c.withDefaults()

	keys, err := parseKeys(c.scheme(), c.Secrets)
	if err != nil {
		return nil, err
	}

	// The warnings of push name its own settings, which users of webhooks don't have.
	queue, err := push.New(push.Config{Subscription: "webhook", QueueWait: c.QueueWait, Lease: c.Wait, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, err
	}

	return &Source{
		queue:             queue,
		config:            c,
		keys:              keys,
		bodies:            bodylimit.Limit{Max: totalBodyBytes},
		longestRedelivery: longestRedelivery,
		inProgress:        map[string]bool{},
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
		ParkAtOnce:        true, // the lease is too short for retries
		SenderGivesUp:     true,
		Subscription:      "webhook " + s.config.Name,
	}
}

// Receive waits for messages of requests.
func (s *Source) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	return s.queue.Receive(ctx, limit)
}

// WatchRefusals makes the source call report for each answer 503. The worker calls it, and shows
// these answers in its Health.
func (s *Source) WatchRefusals(report func(why error)) { s.reportRefusal.Store(&report) }

// admit counts a request that is served, or refuses it. Call release when it is
// answered.
func (s *Source) admit() *refusal {
	s.mu.Lock()
	defer s.mu.Unlock()

	switch {
	case s.closed:
		return s.unavailable("shutting down", nil)
	case s.serving >= s.config.MaxRequests:
		return s.unavailable("too many requests are waiting", nil)
	}

	s.serving++
	return nil
}

// release ends a request that admit has counted.
func (s *Source) release() {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.serving--
	if s.closed && s.serving == 0 {
		close(s.drained)
	}
}

// reserve marks the messages of a request as in progress, until free is called. It refuses
// a copy of such a message: the sender repeated the request before it was answered.
func (s *Source) reserve(items []push.Item) (free func(), refused *refusal) {
	var keys []string
	for _, item := range items {
		if key := messageKey(item.Message); key != "" {
			keys = append(keys, key)
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	if s.closed {
		return nil, s.unavailable("shutting down", nil)
	}

	// All keys are checked before any is marked. So a refused request leaves no mark, and a batch
	// may have the same message twice.
	for _, key := range keys {
		if s.inProgress[key] {
			return nil, &refusal{status: http.StatusConflict, retryAfter: s.config.RetryAfter, text: "the message is being handled"}
		}
	}
	for _, key := range keys {
		s.inProgress[key] = true
	}

	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, key := range keys {
			delete(s.inProgress, key)
		}
	}, nil
}

// headersOfAttempt may differ between two copies of a message, because the sender signs each anew.
var headersOfAttempt = []string{"webhook-signature", "webhook-timestamp", "svix-signature", "svix-timestamp", "stripe-signature"}

// messageKey identifies a message among those in progress. It is "" for a message without ID.
//
// Two messages with one ID may still be different for the consumer, because its Scope can read any
// part of them. So only messages with the same headers and payload have the same key.
func messageKey(m *yekbar.Message) string {
	if m == nil || m.ID == "" {
		return ""
	}

	hash := sha256.New()
	hash.Write(fmt.Appendf(nil, "%q %q %q\n", m.Topic, m.Source, m.ID))
	for _, f := range m.Header {
		if !slices.Contains(headersOfAttempt, f.Name) {
			hash.Write(fmt.Appendf(nil, "%q %q\n", f.Name, f.Value))
		}
	}
	hash.Write(m.Payload)
	return string(hash.Sum(nil))
}

// Close answers 503 to all requests that are not settled and to all new ones. It
// returns when every request has its answer. It also stops the server of
// OpenSource; shut down any other server after Close.
func (s *Source) Close(ctx context.Context) error {
	s.mu.Lock()
	if !s.closed {
		s.closed = true
		if s.serving == 0 {
			close(s.drained)
		}
	}
	s.mu.Unlock()

	// This fails only if ctx ends before the answers are written. The steps below report that.
	_ = s.queue.Close(ctx)

	// The server's Shutdown waits for the open requests itself.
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
