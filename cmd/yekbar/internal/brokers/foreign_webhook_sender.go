package brokers

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/webhook"
)

// formats are the names of the formats of webhooks. The first is the default.
var formats = []string{"standard", "stripe", "github", "shopify", "cloudevents"}

// A sender makes requests look like those of Stripe, GitHub or another service. The publisher
// of package webhook makes them in the standard's format, and the sender changes what differs.
type sender struct{ format, secret string }

func (s sender) publisherConfig() webhook.PublisherConfig {
	switch s.format {
	case "standard":
		return webhook.PublisherConfig{Secrets: []string{s.secret}}
	case "cloudevents":
		return webhook.PublisherConfig{Secrets: []string{s.secret}, Format: webhook.CloudEvents}
	}
	return webhook.PublisherConfig{Secrets: []string{newWebhookSecret()}} // sign replaces that signature
}

// dress puts a message's ID and type where the format has them. The sample's own headers win.
func (s sender) dress(m yekbar.Message, isCopy bool) (_ yekbar.Message, err error) {
	m.Header = slices.Clone(m.Header)
	add := func(name, value string) {
		if value != "" && m.Header.Get(name) == "" {
			m.Header.Add(name, value)
		}
	}
	add("content-type", "application/json")
	switch s.format {
	case "stripe":
		m.Payload, err = stripeEvent(m, isCopy)
	case "github":
		add("x-github-delivery", m.ID)
		add("x-github-event", m.Type)
	case "shopify":
		add("x-shopify-webhook-id", m.ID)
		add("x-shopify-event-id", m.ID)
		add("x-shopify-topic", m.Type)
		add("x-shopify-shop-domain", "example.myshopify.com")
	}
	return m, err
}

// stripeEvent returns the payload with the members that each event of Stripe has.
func stripeEvent(m yekbar.Message, isCopy bool) ([]byte, error) {
	var event map[string]json.RawMessage
	if json.Unmarshal(m.Payload, &event) != nil || event == nil {
		return nil, errors.New("its payload is not a JSON object; give the whole event of Stripe there")
	}
	for name, value := range map[string]string{"id": m.ID, "type": m.Type, "object": "event"} {
		if event[name] == nil && value != "" {
			event[name], _ = json.Marshal(value) // a string is always valid
		}
	}
	var id string
	if json.Unmarshal(event["id"], &id) != nil || id != m.ID {
		return nil, errors.New("its payload has another id; give the whole event of Stripe there, and use the event's id for the sample")
	}

	// This member counts the endpoints that have not answered yet. So the body of a copy differs.
	event["pending_webhooks"] = json.RawMessage("2")
	if isCopy {
		event["pending_webhooks"] = json.RawMessage("1")
	}
	return json.MarshalIndent(event, "", "  ")
}

// sign returns a copy of the publisher's request, with the signature of the format.
func (s sender) sign(r *http.Request) (*http.Request, error) {
	r = r.Clone(r.Context())
	standard := []string{"Id", "Timestamp", "Signature"}
	if s.format == "standard" || s.format == "cloudevents" {
		for _, name := range standard { // Svix sends the same under its own names
			r.Header.Set("Svix-"+name, r.Header.Get("Webhook-"+name))
		}
		return r, nil
	}
	for _, name := range standard {
		r.Header.Del("Webhook-" + name)
	}

	now := strconv.FormatInt(time.Now().Unix(), 10)
	mac := hmac.New(sha256.New, []byte(s.secret))
	if s.format == "stripe" {
		mac.Write([]byte(now + "."))
	}
	body, err := r.GetBody()
	if err == nil {
		_, err = io.Copy(mac, body)
	}
	switch sum := mac.Sum(nil); s.format {
	case "stripe":
		r.Header.Set("Stripe-Signature", fmt.Sprintf("t=%s,v1=%x", now, sum))
	case "github":
		r.Header.Set("X-Hub-Signature-256", "sha256="+hex.EncodeToString(sum))
	case "shopify":
		r.Header.Set("X-Shopify-Hmac-Sha256", base64.StdEncoding.EncodeToString(sum))
	}
	return r, err
}
