package webhook_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/webhook"
	"github.com/yekbar-go/yekbar/worker"
)

// A gateway receives webhooks. Its handler fails for the first minute, so each of them is parked.
type gateway struct {
	t      *testing.T
	source *webhook.Source
	store  *memtest.Store

	mu      sync.Mutex
	given   []yekbar.Header // to the handler, in each attempt
	applied int
}

func startGateway(t *testing.T, c yekbar.Config) *gateway {
	c.Logger = slog.New(slog.DiscardHandler)
	g := &gateway{t: t, store: memtest.New()}
	g.source = must.Get(webhook.New(webhook.Config{Topic: "events", Unsigned: "a test", Logger: c.Logger}))

	repairedAt := time.Now().Add(time.Minute)
	handle := func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.given = append(g.given, m.Header)
		if time.Now().Before(repairedAt) {
			return yekbar.RetryAfter(errors.New("not yet"), 2*time.Minute)
		}
		g.applied++
		return nil
	}
	w := must.Get(worker.New(g.source, must.Get(yekbar.NewConsumer("ci", g.store, handle, c)), worker.Config{SingleProcess: true, Logger: c.Logger}))

	var running sync.WaitGroup
	running.Go(func() { must.Succeed(t, w.Run(t.Context())) })
	t.Cleanup(running.Wait)
	synctest.Wait()
	return g
}

// post sends a request with these names and values.
func (g *gateway) post(headers ...string) {
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader("{}"))
	r.Header.Set("Webhook-Id", "1")
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}

	answer := httptest.NewRecorder()
	g.source.ServeHTTP(answer, r)
	if answer.Code != http.StatusNoContent {
		g.t.Errorf("the answer is %d", answer.Code)
	}
}

func (g *gateway) parked() (all []*yekbar.HeldMessage) {
	for h, err := range g.store.Held(g.t.Context(), yekbar.HeldFilter{Consumer: "ci"}) {
		must.Succeed(g.t, err)
		all = append(all, h)
	}
	return all
}

func (g *gateway) repair() {
	wait.For(g.t.Context(), 5*time.Minute)
	synctest.Wait()
}

func TestCredentialsAreNeitherStoredNorHandled(t *testing.T) {
	credentials := []string{
		"x-gitlab-token", "x-api-key", "apikey", "x-auth-token", "x-webhook-secret", "x-telegram-bot-api-secret-token",
		"x-goog-channel-token", "ocp-apim-subscription-key", "x-forwarded-authorization", "x_api_key",
		"webhook-signature", "svix-signature", "stripe-signature", "x-hub-signature-256", "x-shopify-hmac-sha256",
		"x-goog-iap-jwt-assertion", "cf-access-jwt-assertion", "x-amzn-oidc-data", "x-amzn-oidc-accesstoken", "x-ms-client-principal",
		"referer", "x-original-uri", "x-forwarded-uri", "x-envoy-original-path",
	}
	others := []string{
		"x-gitlab-event", "x-gitlab-event-uuid", "x-event-key", "idempotency-key", "x-idempotency-token", "x-request-token",
		"x-partition-key", "x-api-key-id", "x-signature-timestamp", "x-forwarded-user", "x-author", "ce-token", "traceparent",
	}

	synctest.Test(t, func(t *testing.T) {
		g := startGateway(t, yekbar.Config{})
		var headers []string
		for _, name := range slices.Concat(credentials, others) {
			headers = append(headers, name, "a value")
		}
		g.post(headers...)
		stored := g.parked()[0].Message.Header
		g.repair()

		for where, h := range map[string]yekbar.Header{"the table": stored, "the first attempt": g.given[0], "the second attempt": g.given[1]} {
			for _, name := range slices.Concat(credentials, others) {
				if has := h.Get(name) != ""; has != slices.Contains(others, name) {
					t.Errorf("%s has the header %s: %v", where, name, has)
				}
			}
		}
	})
}

func TestAHeaderThatIdentifiesAMessageStays(t *testing.T) {
	const name = "x-shop-token"
	hash := func(m *yekbar.Message) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(m.Header.Get(name)))) }

	for function, c := range map[string]yekbar.Config{
		"ID":          {ID: yekbar.IDFromHeader(name)},
		"Scope":       {Scope: hash},
		"Type":        {Type: yekbar.FromHeader(name)},
		"OrderingKey": {OrderingKey: yekbar.FromHeader(name)},
		"Ignore":      {Ignore: func(m *yekbar.Message) bool { return m.Header.Get(name) == "" }},
	} {
		t.Run(function, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := startGateway(t, c)
				g.post(name, "a", "x-api-key", "secret")
				if h := g.parked()[0].Message.Header; h.Get(name) != "a" || h.Get("x-api-key") != "" {
					t.Errorf("the stored headers are %q", h)
				}

				// Another value makes another message only if it is a part of the claim.
				want := 1
				if c.ID != nil || c.Scope != nil {
					g.post(name, "b", "x-api-key", "secret")
					want = 2
				}
				g.repair()
				g.post(name, "a", "x-api-key", "secret")

				if g.applied != want || g.given[0].Get(name) != "a" {
					t.Errorf("%d messages are applied, want %d; the handler got %q", g.applied, want, g.given)
				}
			})
		})
	}
}

// Earlier releases have made claims and fingerprints of all headers that a message had.
func TestAClaimIsStillMadeOfAllHeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fingerprint := func(text string) []byte { return (&yekbar.Message{Payload: []byte(text)}).Fingerprint() }
		allHeaders := func(m *yekbar.Message) string { return fmt.Sprintf("%s", m.Header) }
		g := startGateway(t, yekbar.Config{Fingerprint: func(m *yekbar.Message) []byte { return fingerprint(allHeaders(m)) }})
		g.post("x-api-key", "secret")

		h := g.parked()[0]
		if !slices.Equal(h.Fingerprint, fingerprint("[{webhook-id 1} {x-api-key secret}]")) || h.Message.Header.Get("x-api-key") != "" {
			t.Errorf("the fingerprint is %x, and the stored headers are %q", h.Fingerprint, h.Message.Header)
		}
	})
}
