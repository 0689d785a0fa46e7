package webhook_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/webhook"
)

// stripeMessage posts an event as Stripe does, and returns the received message.
func stripeMessage(t *testing.T, s *site, body string) *yekbar.Message {
	t.Helper()
	stamp := fmt.Sprint(time.Now().Unix())
	m, _ := accepted(t, s, http.Header{"Stripe-Signature": {"t=" + stamp + ",v1=" + hex.EncodeToString(sign([]byte("whsec_a"), stamp, ".", body))}}, body)
	return m
}

// Stripe writes into the event how many endpoints have not answered yet, so a
// repeat has another number. It must be a duplicate and not a conflict, also if the
// first one was applied by an earlier release, which compared all bytes.
func TestStripeRepeatWithAnotherCountIsADuplicate(t *testing.T) {
	t.Parallel()
	s := openSite(t, webhook.Config{Format: webhook.Stripe, Secrets: []string{"whsec_a"}})
	event := func(waiting, amount int) *yekbar.Message {
		return stripeMessage(t, s, fmt.Sprintf(`{"id":"evt_1","type":"charge.succeeded","pending_webhooks":%d,"data":{"object":{"amount":%d}}}`, waiting, amount))
	}
	earlier := func(m *yekbar.Message) []byte { return (&yekbar.Message{Payload: m.Payload}).Fingerprint() }
	for name, fingerprint := range map[string]func(*yekbar.Message) []byte{"this release": nil, "an earlier release": earlier} {
		store := memtest.New()
		consumer := func(f func(*yekbar.Message) []byte) *yekbar.Consumer[*memstore.Tx] {
			c, err := yekbar.NewConsumer("till", store, doNothing, yekbar.Config{Fingerprint: f})
			if err != nil {
				t.Fatal(err)
			}
			return c
		}
		if r, err := consumer(fingerprint).Process(t.Context(), event(2, 100)); err != nil || r.Outcome != yekbar.Applied {
			t.Fatalf("%s: %+v, %v", name, r, err)
		}
		if r, err := consumer(nil).Process(t.Context(), event(1, 100)); err != nil || r.Outcome != yekbar.Duplicate {
			t.Errorf("%s: the repeat: %+v, %v", name, r, err)
		}
		var conflict *yekbar.ConflictError
		if r, err := consumer(nil).Process(t.Context(), event(1, 200)); fingerprint == nil && !errors.As(err, &conflict) {
			t.Errorf("%s: another amount: %+v, %v", name, r, err)
		}
	}
}

// Stripe repeats a request for 3 days by itself, and for 30 days if a person asks
// for it.
func TestStripeRedeliveryTimes(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for _, test := range []struct {
		c              webhook.Config
		usual, longest time.Duration
	}{
		{webhook.Config{Format: webhook.Stripe}, 3 * day, 30 * day},
		{webhook.Config{Format: webhook.Stripe, Redelivery: 5 * day}, 5 * day, 0},
		{webhook.Config{Format: webhook.GitHub}, 3 * day, 0},
	} {
		test.c.Unsigned = "a test"
		if c := openSite(t, test.c).Capabilities(); c.Redelivery != test.usual || c.LongestRedelivery != test.longest {
			t.Errorf("%v, Redelivery %v: the capabilities are %+v", test.c.Format, test.c.Redelivery, c)
		}
	}
}

func TestStripeThinEvents(t *testing.T) {
	t.Parallel()
	s := openSite(t, webhook.Config{Format: webhook.Stripe, Secrets: []string{"whsec_a"}})
	m := stripeMessage(t, s, `{"id":"evt_test_1","object":"v2.core.event","type":"v1.billing.meter.no_meter_found","created":"2026-02-03T04:05:06.5Z"}`)
	if m.ID != "evt_test_1" || m.Type != "v1.billing.meter.no_meter_found" || !m.Time.Equal(time.Date(2026, 2, 3, 4, 5, 6, 5e8, time.UTC)) {
		t.Errorf("received %+v", m)
	}
}
