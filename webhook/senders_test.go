package webhook_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/webhook"
)

// accepted posts a request, and returns its message and its raw bytes.
func accepted(t *testing.T, s *site, h http.Header, body string) (*yekbar.Message, string) {
	t.Helper()
	got := s.postAsync(t, h, body)
	d := s.receiveOne(t)
	m, err := d.Message()
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Ack(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantStatus(t, <-got, http.StatusNoContent)
	return m, string(d.Raw())
}

func TestSvix(t *testing.T) {
	t.Parallel()
	const body = `{"type":"user.created"}`
	key, encode := []byte(strings.Repeat("k", 24)), base64.StdEncoding.EncodeToString
	signed := func(prefix string) http.Header {
		stamp := fmt.Sprint(time.Now().Unix())
		return http.Header{prefix + "-Id": {"msg_1"}, prefix + "-Timestamp": {stamp}, prefix + "-Signature": {"v1," + encode(sign(key, "msg_1.", stamp, ".", body))}}
	}
	s := openSite(t, webhook.Config{Secrets: []string{"whsec_" + encode(key)}})
	if m, raw := accepted(t, s, signed("Svix"), body); m.ID != "msg_1" || m.Type != "user.created" || !strings.Contains(raw, "msg_1") {
		t.Errorf("received %+v as %q", m, raw)
	}
	for _, name := range []string{"Svix-Id", "Webhook-Id"} {
		h := signed("Svix")
		h.Set(name, "msg_2")
		wantStatus(t, <-s.postAsync(t, h, body), http.StatusUnauthorized)
	}

	// Released versions accept these two. Their claims depend on the ID and on the raw bytes.
	both := signed("Webhook")
	both.Set("Svix-Id", "msg_2")
	if m, raw := accepted(t, s, both, body); m.ID != "msg_1" || strings.Contains(raw, "svix") {
		t.Errorf("with both IDs: received %+v as %q", m, raw)
	}
	if m, raw := accepted(t, openSite(t, webhook.Config{Unsigned: "a test"}), signed("Svix"), body); m.ID != "" || strings.Contains(raw, "svix") {
		t.Errorf("unsigned: received %+v as %q", m, raw)
	}
}

func TestShopify(t *testing.T) {
	t.Parallel()
	const body = `{"id":7}`
	s := openSite(t, webhook.Config{Format: webhook.Shopify, Secrets: []string{"old", "new"}, QueueWait: time.Minute, Wait: time.Minute})
	h := http.Header{
		"X-Shopify-Hmac-Sha256":  {base64.StdEncoding.EncodeToString(sign([]byte("new"), body))},
		"X-Shopify-Webhook-Id":   {"delivery-1"},
		"X-Shopify-Event-Id":     {"action-1"},
		"X-Shopify-Topic":        {"orders/paid"},
		"X-Shopify-Shop-Domain":  {"shop.example"},
		"X-Shopify-Triggered-At": {"2026-02-03T04:05:06.5Z"},
	}
	m, raw := accepted(t, s, h, body)
	if m.ID != "delivery-1" || m.Type != "orders/paid" || m.Subject != "shop.example" || m.Time.Day() != 3 || !strings.Contains(raw, m.ID) {
		t.Errorf("received %+v as %q", m, raw)
	}
	wantStatus(t, <-s.postAsync(t, h, `{"id":8}`), http.StatusUnauthorized)
	h.Del("X-Shopify-Hmac-Sha256")
	wantStatus(t, <-s.postAsync(t, h, body), http.StatusUnauthorized)
}
