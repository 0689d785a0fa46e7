package webhook

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/webhook"
)

const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"

var poster = &http.Client{Timeout: time.Minute, Transport: &http.Transport{}}

// post returns the status of the answer and its headers.
func post(t *testing.T, url string, h http.Header, body string) (int, http.Header) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header = h
	a, err := poster.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Body.Close()
	return a.StatusCode, a.Header
}

// The source accepts what the library of Standard Webhooks signs, and the library
// accepts what the publisher signs.
func TestStandardWebhooksLibrary(t *testing.T) {
	t.Parallel()
	library, err := standard.NewWebhook(secret)
	if err != nil {
		t.Fatal(err)
	}
	s := newSite(t, webhook.Config{Secrets: []string{secret}})
	const body = `{"type":"order.paid","timestamp":"2026-02-03T04:05:06Z","data":{"text":"é"}}`
	now := time.Now()
	signature, err := library.Sign("msg_1", now, []byte(body))
	if err != nil {
		t.Fatal(err)
	}
	h := http.Header{standard.HeaderWebhookID: {"msg_1"}, standard.HeaderWebhookTimestamp: {fmt.Sprint(now.Unix())}, standard.HeaderWebhookSignature: {signature}}
	if got, _ := post(t, s.url, h, body); got != http.StatusNoContent {
		t.Fatalf("the answer is %d", got)
	}
	if m := s.take(t); m.ID != "msg_1" || m.Type != "order.paid" || string(m.Payload) != body {
		t.Errorf("received %+v", m)
	}

	const challenge = "0njH7N3kV5eXPB+/eh+eoA2Ahvz2JgNp0iC/BLOl6yM="
	status, answered := post(t, s.url, http.Header{standard.HeaderWebhookChallenge: {challenge}}, "")
	if err := library.VerifyEndpointVerificationResponse(challenge, answered.Get(standard.HeaderWebhookChallengeResponse)); err != nil || status/100 != 2 {
		t.Errorf("the challenge is answered %d: %v", status, err)
	}

	verified := make(chan error, 1)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		got, err := io.ReadAll(r.Body)
		if err == nil {
			err = library.Verify(got, r.Header)
		}
		verified <- err
	}))
	defer receiver.Close()
	for _, m := range []*yekbar.Message{{ID: "msg_1", Payload: []byte(body)}, {ID: "a.b é", Source: "/shop"}, {ID: "m", Payload: []byte("\x00\xff")}} {
		send(t, webhook.PublisherConfig{URL: receiver.URL, Secrets: []string{secret}}, m)
		if err := <-verified; err != nil {
			t.Errorf("%+v: %v", m, err)
		}
	}
}
