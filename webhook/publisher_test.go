package webhook_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/webhook"
)

func publisher(t testing.TB, c webhook.PublisherConfig) *webhook.Publisher {
	t.Helper()
	p, err := webhook.NewPublisher(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return p
}

const publicKey, privateKey = "whpk_11qYAYKxCrfVS/7TyWQHOg7hcvPapiMlrwIaaPcHURo=", "whsk_nWGxne/9WmC6hEr0kuwsxERJxWl7MmkZcDusAxyuf2A="

// A Source accepts what a Publisher sends, in every format and with every kind of
// key.
func TestPublisherToSource(t *testing.T) {
	t.Parallel()
	event := yekbar.Message{ID: "a.b é", Source: "https://shop.example/1", Type: "order.placed", Subject: "s", OrderingKey: "k",
		Time: time.Date(2026, 2, 3, 4, 5, 6, 7, time.UTC), Topic: "orders", Payload: []byte(`{"n": 1}`)}
	bytesEvent := event
	bytesEvent.Payload = []byte("\x00\xff")
	for name, test := range map[string]struct {
		out      webhook.PublisherConfig
		in       webhook.Config
		m        yekbar.Message
		id       string // as received; "" as sent
		standard bool
	}{
		"standard":                    {webhook.PublisherConfig{Secrets: []string{secret}}, webhook.Config{Secrets: []string{secret}}, yekbar.Message{ID: "m_1", Payload: []byte("{}")}, "m_1", true},
		"standard with a source":      {webhook.PublisherConfig{Secrets: []string{secret}}, webhook.Config{Secrets: []string{secret}}, event, "msg_", true},
		"standard with Ed25519":       {webhook.PublisherConfig{Secrets: []string{privateKey}}, webhook.Config{Secrets: []string{publicKey}}, yekbar.Message{ID: "m_1"}, "m_1", true},
		"standard in a rotation":      {webhook.PublisherConfig{Secrets: []string{privateKey, secret}}, webhook.Config{Secrets: []string{secret}}, yekbar.Message{ID: "m_1"}, "m_1", true},
		"events":                      {webhook.PublisherConfig{Format: webhook.CloudEvents, Secrets: []string{secret}}, webhook.Config{Format: webhook.CloudEvents, Secrets: []string{secret}}, event, "", false},
		"events, unsigned":            {webhook.PublisherConfig{Format: webhook.CloudEvents}, webhook.Config{Format: webhook.CloudEvents, Unsigned: "a test"}, event, "", false},
		"structured events":           {webhook.PublisherConfig{Format: webhook.CloudEvents, Structured: true, Secrets: []string{secret}}, webhook.Config{Format: webhook.CloudEvents, Secrets: []string{secret}}, event, "", false},
		"structured events with bits": {webhook.PublisherConfig{Format: webhook.CloudEvents, Structured: true, Secrets: []string{secret}}, webhook.Config{Format: webhook.CloudEvents, Secrets: []string{secret}}, bytesEvent, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openSite(t, test.in)
			test.out.URL = s.server.URL + "/{topic}"
			p := publisher(t, test.out)
			test.m.Topic = "orders"
			done := make(chan error, 1)
			go func() { done <- p.Publish(context.Background(), []*yekbar.Message{&test.m}) }()
			d := s.receiveOne(t)
			m, err := d.Message()
			if err != nil {
				t.Fatal(err)
			}
			if test.standard {
				if !strings.HasPrefix(m.ID, test.id) || strings.Contains(m.ID, ".") || !bytes.Equal(m.Payload, test.m.Payload) {
					t.Errorf("received %+v", m)
				}
			} else if w := test.m; m.ID != w.ID || m.Source != w.Source || m.Type != w.Type || m.Subject != w.Subject || m.OrderingKey != w.OrderingKey || !m.Time.Equal(w.Time) || !bytes.Equal(m.Payload, w.Payload) {
				t.Errorf("sent %+v, received %+v", w, m)
			}
			if err := d.Ack(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
	}
}

// Without secrets an event has none of the headers that belong to a signature. A
// receiver could take an empty one for a wrong signature.
func TestUnsignedEventHasNoSignatureHeaders(t *testing.T) {
	t.Parallel()
	received := make(chan http.Header, 2)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { received <- r.Header }))
	defer server.Close()
	opened, err := webhook.OpenPublisher(t.Context(), server.URL+"/?format=cloudevents")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = opened.Close(context.Background()) })
	for name, p := range map[string]*webhook.Publisher{
		"NewPublisher":  publisher(t, webhook.PublisherConfig{URL: server.URL, Format: webhook.CloudEvents}),
		"OpenPublisher": opened,
	} {
		if err := p.Publish(t.Context(), []*yekbar.Message{{ID: "1", Source: "/shop", Type: "order.placed"}}); err != nil {
			t.Fatal(err)
		}
		h := <-received
		for _, header := range []string{"Webhook-Id", "Webhook-Timestamp", "Webhook-Signature"} {
			if vs, ok := h[header]; ok {
				t.Errorf("%s: an unsigned event has the header %s: %q", name, header, vs)
			}
		}
	}
}

// If the secret's file has no secret any more, the publisher sends nothing: a
// message that should be signed must not leave unsigned.
func TestNothingIsSentWithoutTheSecret(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("an unsigned message was sent") }))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(secret), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, format := range []string{"standard", "cloudevents"} {
		p, err := webhook.OpenPublisher(t.Context(), server.URL+"/?format="+format+"&secret_file="+file)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = p.Close(context.Background()) })
		if err := os.WriteFile(file, []byte("\n\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := p.Publish(t.Context(), []*yekbar.Message{{ID: "1", Source: "/shop", Type: "order.placed"}}); !errors.Is(err, broker.ErrOutage) {
			t.Errorf("%s: %v, want an outage", format, err)
		}
		if err := os.WriteFile(file, []byte(secret), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestPublisherMapsAnswers(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	asked := map[string]int{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		asked[r.URL.Path]++
		mu.Unlock()
		if r.Header.Get("Idempotency-Key") != "" {
			t.Error("a request has an Idempotency-Key")
		}
		switch r.URL.Path {
		case "/ok":
			w.WriteHeader(http.StatusAccepted)
			_, _ = io.WriteString(w, strings.Repeat("long ", 1<<18)) // fails if the publisher stops reading
		case "/gone":
			w.WriteHeader(http.StatusGone)
		case "/large":
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		case "/bad":
			w.WriteHeader(http.StatusBadRequest)
		case "/stranger":
			w.WriteHeader(http.StatusUnauthorized)
		case "/busy":
			w.Header().Set("Retry-After", "7")
			w.WriteHeader(http.StatusTooManyRequests)
		case "/down":
			w.Header().Set("Retry-After", time.Now().Add(time.Hour).UTC().Format(http.TimeFormat))
			w.WriteHeader(http.StatusServiceUnavailable)
		case "/gateway":
			w.WriteHeader(http.StatusBadGateway)
		case "/slow":
			w.WriteHeader(http.StatusGatewayTimeout)
		case "/broken":
			w.WriteHeader(http.StatusInternalServerError)
		case "/moved":
			http.Redirect(w, r, "/ok", http.StatusTemporaryRedirect)
		case "/cut":
			panic(http.ErrAbortHandler)
		}
	}))
	defer server.Close()
	p := publisher(t, webhook.PublisherConfig{URL: server.URL + "/{topic}", Format: webhook.CloudEvents})
	for topic, right := range map[string]func(error) bool{
		"ok":       func(err error) bool { return err == nil },
		"gone":     func(err error) bool { return errors.Is(err, broker.ErrUnroutable) },
		"large":    func(err error) bool { return errors.Is(err, broker.ErrTooLarge) },
		"bad":      func(err error) bool { return !errors.Is(err, broker.ErrOutage) && !yekbar.IsPermanent(err) },
		"stranger": func(err error) bool { return !yekbar.IsPermanent(err) && strings.Contains(err.Error(), "secret") },
		"busy": func(err error) bool {
			d, ok := yekbar.RetryPause(err)
			return ok && d == 7*time.Second && errors.Is(err, broker.ErrOutage)
		},
		"down": func(err error) bool {
			d, ok := yekbar.RetryPause(err)
			return ok && d > 59*time.Minute && d <= time.Hour && errors.Is(err, broker.ErrOutage)
		},
		"gateway": func(err error) bool { return errors.Is(err, broker.ErrOutage) },
		"slow":    func(err error) bool { return errors.Is(err, broker.ErrOutage) },
		"broken":  func(err error) bool { return !errors.Is(err, broker.ErrOutage) && !yekbar.IsPermanent(err) },
		"moved":   func(err error) bool { return strings.Contains(err.Error(), "redirect") && !yekbar.IsPermanent(err) },
		"cut":     func(err error) bool { return errors.Is(err, broker.ErrOutage) },
	} {
		err := p.Publish(t.Context(), []*yekbar.Message{{ID: "m", Topic: topic}})
		if part, ok := errors.AsType[*broker.PublishError](err); ok {
			err = part.Failed[0]
		}
		if (err == nil) != (topic == "ok") || !right(err) {
			t.Errorf("%s: %v", topic, err)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	for path, n := range asked {
		if n != 1 {
			t.Errorf("%s got %d requests", path, n)
		}
	}
}

func TestPublisherRefusesInvalidMessages(t *testing.T) {
	t.Parallel()
	p := publisher(t, webhook.PublisherConfig{URL: "http://127.0.0.1:9/", Format: webhook.CloudEvents, MaxSize: 10})
	for name, m := range map[string]*yekbar.Message{
		"nil":        nil,
		"line break": {ID: "m", Header: yekbar.Header{{Name: "a", Value: []byte("b\r\nc: d")}}},
		"space":      {ID: "m", Header: yekbar.Header{{Name: "a", Value: []byte(" b")}}},
		"name":       {ID: "m", Header: yekbar.Header{{Name: "a b", Value: []byte("b")}}},
		"framing":    {ID: "m", Header: yekbar.Header{{Name: "transfer-encoding", Value: []byte("chunked")}}},
		"not UTF-8":  {ID: "\xff"},
		"too large":  {ID: "m", Payload: make([]byte, 11)},
	} {
		err := p.Publish(t.Context(), []*yekbar.Message{m})
		if !yekbar.IsPermanent(err) || errors.Is(err, broker.ErrOutage) || errors.Is(err, broker.ErrTooLarge) != (name == "too large") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := p.Publish(t.Context(), []*yekbar.Message{{ID: "m"}}); !errors.Is(err, broker.ErrOutage) {
		t.Errorf("no server is listening: %v", err)
	}
}

// Messages of one key are posted one after the other. After a failure the later
// ones are not posted.
func TestPublisherKeepsOrderByKey(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var order []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := r.Header.Get("ce-id")
		mu.Lock()
		order = append(order, id)
		mu.Unlock()
		if id == "3" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer server.Close()
	p := publisher(t, webhook.PublisherConfig{URL: server.URL, Format: webhook.CloudEvents})
	var ms []*yekbar.Message
	for _, id := range []string{"1", "2", "3", "4"} {
		ms = append(ms, &yekbar.Message{ID: id, OrderingKey: "k"}, &yekbar.Message{ID: "other"})
	}
	var part *broker.PublishError
	if err := p.Publish(t.Context(), ms); !errors.As(err, &part) || len(part.Confirmed) != 6 || part.Failed[4] == nil || part.Failed[6] == nil {
		t.Errorf("Publish returned %v", err)
	}
	got := strings.ReplaceAll(strings.Join(order, " ")+" ", "other ", "")
	if got != "1 2 3 " {
		t.Errorf("posted %q", got)
	}
}

func TestPublisherConfig(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]webhook.PublisherConfig{
		"URL is not an http": {URL: "ftp://x/", Secrets: []string{secret}},
		"outside":            {URL: "http://x/?a={topic}", Secrets: []string{secret}},
		"Secrets is empty":   {URL: "http://x/"},
		"Secrets[0]":         {URL: "http://x/", Secrets: []string{"word"}},
		"can't sign":         {URL: "http://x/", Secrets: []string{publicKey}},
		"Format is github":   {URL: "http://x/", Format: webhook.GitHub, Secrets: []string{secret}},
		"Structured is set":  {URL: "http://x/", Structured: true, Secrets: []string{secret}},
		"Timeout is negativ": {URL: "http://x/", Timeout: -1, Secrets: []string{secret}},
	} {
		if _, err := webhook.NewPublisher(c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

func TestOpen(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "secrets")
	if err := os.WriteFile(file, []byte("whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\n"+secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	source, err := webhook.OpenSource(t.Context(), "http://127.0.0.1:0/hooks/orders?format=cloudevents&wait=11s&secret_file="+file)
	if err != nil {
		t.Fatal(err)
	}
	if c := source.Capabilities(); c.Lease != 11*time.Second || c.Subscription != "webhook hooks/orders" {
		t.Errorf("the capabilities are %+v", c)
	}
	base := "http://" + source.Address()
	wantStatus(t, post(t.Context(), base+"/hooks/other", nil, strings.NewReader("x")), 404)
	wantStatus(t, post(t.Context(), base+"/hooks/orders", nil, strings.NewReader("x")), 401)
	p, err := webhook.OpenPublisher(t.Context(), base+"/hooks/orders?format=cloudevents&secret_file="+file)
	if err != nil {
		t.Fatal(err)
	}
	// Both read the new secret from the file. The first publisher is asked last.
	if err := os.WriteFile(file, []byte("whsec_BBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBB\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	later, err := webhook.OpenPublisher(t.Context(), base+"/hooks/orders?format=cloudevents&secret_file="+file)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range []*webhook.Publisher{later, p} {
		done := make(chan error, 1)
		go func() { done <- p.Publish(context.Background(), []*yekbar.Message{{ID: "m", Topic: "x"}}) }()
		d := (&site{Source: source}).receiveOne(t)
		if m, err := d.Message(); err != nil || m.ID != "m" || m.Topic != "hooks/orders" {
			t.Errorf("received %+v, %v", m, err)
		}
		if err := d.Ack(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	if err := errors.Join(later.Close(t.Context()), p.Close(t.Context()), source.Close(t.Context()), source.Close(t.Context())); err != nil {
		t.Error(err)
	}
	if a := post(t.Context(), base, nil, strings.NewReader("x")); a.err == nil {
		t.Errorf("after Close, %d is answered", a.status)
	}
	for url, want := range map[string]string{
		"http://127.0.0.1:0/a?format=x&secret=" + secret:   "format",
		"http://127.0.0.1:0/a?secret=whsec_hunter2":        "Secrets[0]",
		"http://127.0.0.1:0/a?nosuch&secret=whsec_hunter2": "nosuch",
		"http://127.0.0.1:0/a":                             "Secrets is empty",
		"http://127.0.0.1:0/?unsigned=a+test":              "Topic is empty",
		"https://127.0.0.1:0/a?unsigned=a+test":            "tls_cert",
		"amqp://127.0.0.1/a":                               "scheme",
	} {
		if s, err := webhook.OpenSource(t.Context(), url); err == nil {
			t.Errorf("%s was opened: %v", url, s.Close(t.Context()))
		} else if !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") || strings.Contains(err.Error(), secret) {
			t.Errorf("%s: want %q and no secret, got %v", url, want, err)
		}
	}
}
