package webhook

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/sdkevents"
	"github.com/yekbar-go/yekbar/webhook"
)

// The source receives events from the official SDK in every mode. All IDs stay
// different, also those with characters that the SDK should percent-encode but
// doesn't.
func TestSDKSendsEvents(t *testing.T) {
	t.Parallel()
	events := sdkevents.All(t)
	client, err := cloudevents.NewClientHTTP()
	if err != nil {
		t.Fatal(err)
	}
	for name, mode := range sdkevents.Modes {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, webhook.Config{Format: webhook.CloudEvents, Unsigned: "the SDK signs nothing", Verbatim: true})
			seen := map[string]bool{}
			for _, e := range events {
				if result := client.Send(cloudevents.ContextWithTarget(mode(t.Context()), s.url), e); !cloudevents.IsACK(result) {
					t.Fatal(result)
				}
				m := s.take(t)
				sdkevents.Same(t, m, &e)
				sdkevents.Different(t, m, seen)
			}
		})
	}
	t.Run("batch", func(t *testing.T) {
		s := newSite(t, webhook.Config{Format: webhook.CloudEvents, Unsigned: "the SDK signs nothing"})
		r, err := cloudevents.NewHTTPRequestFromEvents(t.Context(), s.url, events)
		if err != nil {
			t.Fatal(err)
		}
		a, err := poster.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer a.Body.Close()
		if a.StatusCode != http.StatusNoContent {
			t.Fatalf("the answer is %d", a.StatusCode)
		}
		for i := range events {
			sdkevents.Same(t, s.take(t), &events[i])
		}
	})
}

// The official SDK can read what the publisher sends, also if the event was
// received in the other mode.
func TestSDKReceivesEvents(t *testing.T) {
	t.Parallel()
	received := make(chan cloudevents.Event, 1)
	protocol, err := cloudevents.NewHTTP()
	if err != nil {
		t.Fatal(err)
	}
	handler, err := cloudevents.NewHTTPReceiveHandler(t.Context(), protocol, func(e cloudevents.Event) { received <- e })
	if err != nil {
		t.Fatal(err)
	}
	receiver := httptest.NewServer(handler)
	defer receiver.Close()
	s := newSite(t, webhook.Config{Format: webhook.CloudEvents, Secrets: []string{secret}})
	sent := yekbar.Message{ID: "m-1", Source: "/shop", Type: "order.placed", Subject: "article-7", OrderingKey: "k",
		Time: time.Date(2026, 2, 3, 4, 5, 6, 700, time.UTC), Payload: []byte(`{"units":3}`)}
	sent.Header.Add("content-type", "application/json")
	for _, structured := range []bool{false, true} {
		send(t, webhook.PublisherConfig{URL: s.url, Format: webhook.CloudEvents, Structured: structured, Secrets: []string{secret}}, &sent)
		m := s.take(t)
		for _, again := range []bool{false, true} {
			send(t, webhook.PublisherConfig{URL: receiver.URL, Format: webhook.CloudEvents, Structured: again}, m)
			e := <-received
			if err := e.Validate(); err != nil {
				t.Errorf("structured %v, then %v: %v", structured, again, err)
			}
			sdkevents.Same(t, m, &e)
		}
	}
	// In binary mode the SDK doesn't percent-decode attributes, so these are sent
	// in structured mode.
	odd := sent
	odd.ID, odd.Source, odd.Subject = "50% é", "/a%20b", "article 7"
	send(t, webhook.PublisherConfig{URL: receiver.URL, Format: webhook.CloudEvents, Structured: true}, &odd)
	e := <-received
	sdkevents.Same(t, &odd, &e)
}
