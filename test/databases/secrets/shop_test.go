package secrets_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/otelyekbar"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/webhook"
	"github.com/yekbar-go/yekbar/worker"
)

// The secrets are plain words, so that no rule about digits or quotes hides them by chance.
const (
	inPayload    = "diabetes"
	inHeader     = "insulin"
	inCredential = "opensesame" // a header that authenticates a request
	inURL        = "swordfish"
	inError      = "pregnant" // the error of a handler, or of an effect's call
)

const payload = `{"diagnosis": "` + inPayload + `"}`

var errOfHandler = errors.New("the customer is " + inError)

// A shop is a service with every kind of part. Its messages and requests fail in many ways.
type shop struct {
	*service.Service[pgx.Tx]
	t      *testing.T
	pool   *pgxpool.Pool
	store  *pgxstore.Store
	broker *membroker.Broker

	hooks, api http.Handler
	probes     *http.Server

	log     lockedText
	spans   *tracetest.SpanRecorder
	metrics *sdkmetric.ManualReader
	answers strings.Builder // to senders of webhooks, and to clients whose requests have failed
}

type lockedText struct {
	sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(p []byte) (int, error) {
	l.Lock()
	defer l.Unlock()
	return l.text.Write(p)
}

func newShop(t *testing.T) *shop {
	s := &shop{
		t:       t,
		pool:    must.Get(pgxstore.Open(t.Context(), drivers.MigratedPostgreSQL(t))),
		broker:  membroker.New(membroker.Config{Topics: []string{"orders", "returns", "refunds"}}),
		probes:  &http.Server{Addr: "127.0.0.1:0"},
		spans:   tracetest.NewSpanRecorder(),
		metrics: sdkmetric.NewManualReader(),
	}
	t.Cleanup(s.pool.Close)
	s.store = pgxstore.New(s.pool, pgxstore.Config{Links: true})

	log := slog.New(slog.NewJSONHandler(&s.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	telemetry := must.Get(otelyekbar.New(otelyekbar.Config{
		TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(s.spans)),
		MeterProvider:  sdkmetric.NewMeterProvider(sdkmetric.WithReader(s.metrics)),
	}))
	s.Service = service.New(s.store, service.Config{Logger: log, Observer: telemetry})
	s.ServeProbes(s.probes)

	s.consumeOrders()
	s.receiveWebhooks(log)
	s.api = s.Keyed("api", serve, httpkey.Config{Caller: httpkey.Anyone})

	// This consumer pauses itself, which makes the probes fail.
	fails := func(context.Context, pgx.Tx, *yekbar.Message) error { return errOfHandler }
	s.Consume("returns", s.broker.Source("returns"), fails, yekbar.Config{}, worker.Config{FailureLimit: 2})

	// A message has a row of attempts only until it is parked or dead. This one stays in its worker.
	staysLong := worker.Config{Backoff: yekbar.Backoff{Min: time.Hour, Max: time.Hour}, ParkAfter: 2 * time.Hour}
	s.Consume("refunds", s.broker.Source("refunds"), fails, yekbar.Config{}, staysLong)
	return s
}

// partnerURL returns the address of a server that refuses each request for good, and repeats it in
// its answer. It hangs up on GET.
func (s *shop) partnerURL() string {
	partner := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			panic(http.ErrAbortHandler)
		}
		body, _ := io.ReadAll(r.Body)
		http.Error(w, fmt.Sprint(r.URL, r.Header, string(body)), http.StatusRequestEntityTooLarge)
	}))
	s.t.Cleanup(partner.Close)
	return strings.Replace(partner.URL, "://", "://ada:"+inURL+"@", 1) + "/" + inURL + "?key=" + inURL
}

func (s *shop) consumeOrders() {
	partner := s.partnerURL()
	publisher := s.Publisher(webhook.NewPublisher(webhook.PublisherConfig{URL: partner, Format: webhook.CloudEvents}))
	box := s.Outbox(publisher, outbox.Config{Source: "/shop"}, outbox.RelayConfig{})

	charge := effect.HTTP{URL: partner, Header: http.Header{"X-Api-Key": {inCredential}}}
	charges := s.Effect("charge", charge.Do, nil, effect.Config{}, worker.Config{})
	mail := func(context.Context, *effect.Call) ([]byte, error) { return nil, errOfHandler }
	mails := s.Effect("mail", mail, nil, effect.Config{}, worker.Config{})

	s.Consume("orders", s.broker.Source("orders"), yekbar.ByType(map[string]yekbar.Handler[pgx.Tx]{
		"refused":  func(context.Context, pgx.Tx, *yekbar.Message) error { return errOfHandler },
		"panics":   func(context.Context, pgx.Tx, *yekbar.Message) error { panic(errOfHandler) },
		"mistyped": yekbar.JSON(func(context.Context, pgx.Tx, *yekbar.Message, struct{ Diagnosis time.Time }) error { return nil }),
		"bad SQL": func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message) error {
			_, err := tx.Exec(ctx, "SELECT $1::text::int", inError)
			return err
		},
		"asks": func(context.Context, pgx.Tx, *yekbar.Message) error {
			_, err := (&http.Client{Timeout: time.Minute}).Get(partner)
			return fmt.Errorf("ask the partner: %w", err)
		},
		"sends": func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
			onward := func() *yekbar.Message {
				return &yekbar.Message{Topic: "shipments", Type: "shipped", Header: m.Header, Payload: m.Payload}
			}
			return errors.Join(box.Add(ctx, tx, onward()), charges.Plan(ctx, tx, onward()), mails.Plan(ctx, tx, onward()))
		},
	}), yekbar.Config{}, worker.Config{MaxAttempts: 1, FailureLimit: -1})
}

func (s *shop) receiveWebhooks(log *slog.Logger) {
	source := must.Get(webhook.New(webhook.Config{Topic: "hooks", Unsigned: "a gateway checks the token", QueueWait: time.Minute, Logger: log}))
	s.hooks = source

	// The handler quotes the headers that a careless one would, if it had them.
	s.Consume("hooks", source, func(_ context.Context, _ pgx.Tx, m *yekbar.Message) error {
		err := fmt.Errorf("%w: %q", errOfHandler, m.Header.Get("x-gitlab-token"))
		if m.ID == "dies" {
			return yekbar.Permanent(err)
		}
		return yekbar.RetryAfter(err, time.Hour)
	}, yekbar.Config{}, worker.Config{})
}

// serve answers a request with its body, or fails.
func serve(w http.ResponseWriter, r *http.Request, _ pgx.Tx) error {
	if r.Header.Get("Idempotency-Key") == "fails" {
		return errOfHandler
	}
	_, err := io.Copy(w, r.Body)
	return err
}

// causeFailures sends messages and requests that end as 11 dead letters and a dead outbox message.
// A refund waits for its second attempt.
func (s *shop) causeFailures() {
	publish := func(topic, id, messageType, payload string) {
		m := &yekbar.Message{Topic: topic, ID: id, Type: messageType, Payload: []byte(payload)}
		m.Header.Add("medicine", inHeader)
		must.Succeed(s.t, s.broker.Publisher().Publish(s.t.Context(), []*yekbar.Message{m}))
	}
	for i, messageType := range []string{"refused", "panics", "mistyped", "bad SQL", "asks", "sends"} {
		publish("orders", fmt.Sprint("order-", i), messageType, payload)
	}
	publish("orders", "", "refused", payload)
	publish("orders", "order-0", "refused", "another "+inPayload)
	for i := range 4 {
		publish("returns", fmt.Sprint("return-", i), "", payload)
	}
	publish("refunds", "refund-0", "", payload)

	s.answers.WriteString(post(s.hooks, "Webhook-Id", "waits"))
	s.answers.WriteString(post(s.hooks, "Webhook-Id", "dies"))
	s.answers.WriteString(post(s.hooks, "Webhook-Id", "two IDs", "are undecodable"))
	s.answers.WriteString(post(s.api, "Idempotency-Key", "fails"))
	post(s.api, "Idempotency-Key", "succeeds")
}

// post returns the answer to a request that has each of the secrets that a request can have.
func post(to http.Handler, idHeader string, ids ...string) string {
	r := httptest.NewRequest(http.MethodPost, "/events/"+inURL+"?token="+inURL, strings.NewReader(payload))
	r.Header[idHeader] = ids
	r.Header.Set("Medicine", inHeader)
	r.Header.Set("Referer", "https://gitlab.example/?token="+inURL)
	r.Header.Set("X-Original-Uri", r.RequestURI)
	for _, name := range []string{"Authorization", "X-Gitlab-Token", "X-Api-Key", "X-Goog-Iap-Jwt-Assertion", "X-Hub-Signature-256"} {
		r.Header.Set(name, inCredential)
	}

	answer := httptest.NewRecorder()
	to.ServeHTTP(answer, r)
	return fmt.Sprintln(answer.Code, answer.Header(), answer.Body)
}
