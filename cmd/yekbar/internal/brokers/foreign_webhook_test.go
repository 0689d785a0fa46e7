package brokers

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/webhook"
)

func openEndpoint(t *testing.T, rawURL string) (*Foreign, error) {
	f, err := must.Get(ParseForeign(rawURL)).OpenForeign(t.Context(), Names{}, "run", time.Minute)
	if err == nil {
		t.Cleanup(func() { _ = f.Close(t.Context()) })
	}
	return f, err
}

// The endpoint is a source of package webhook, which is tested with the senders' own signatures.
func TestEachFormatIsSignedAndRepeated(t *testing.T) {
	t.Parallel()
	for _, format := range formats {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			f := must.Get(openEndpoint(t, "http://127.0.0.1/hooks?format="+format))
			sample := yekbar.Message{ID: "order-1", Type: "placed", Payload: []byte(`{"type": "placed"}`)}
			if err := f.Publish(t.Context(), sample); err != nil {
				t.Fatal(err)
			}
			source := must.Get(webhook.OpenSource(t.Context(), f.SourceURL("", 1)))
			defer func() { _ = source.Close(t.Context()) }()

			for _, accept := range []bool{false, true} {
				delivery := must.Get(source.Receive(t.Context(), 1))[0]
				if m := must.Get(delivery.Message()); m.ID != sample.ID || m.Type != sample.Type {
					t.Errorf("the endpoint got the ID %q and the type %q", m.ID, m.Type)
				}
				if must.Get(f.Empty(t.Context())) {
					t.Error("the message counts as acknowledged before its answer")
				}
				if accept {
					_ = delivery.Ack(t.Context())
				} else {
					_ = delivery.Nack(t.Context(), 0)
				}
			}
			for !must.Get(f.Empty(t.Context())) && wait.For(t.Context(), time.Millisecond) {
			}
		})
	}
}

func TestEndpointsThatAreRefused(t *testing.T) {
	t.Parallel()
	running := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	defer running.Close()
	for rawURL, want := range map[string]string{
		"http://" + running.Addr().String():                       "listens at",
		"https://127.0.0.1/hooks":                                 "use http://",
		"http://127.0.0.1/hooks?format=paypal":                    "stripe",
		"http://127.0.0.1/hooks?secret=hunter2":                   "whsec_",
		"http://127.0.0.1/hooks?format=stripe&secret=hunter2&a=b": "format",
		"sqs:///?region=eu-central-1":                             "start ElasticMQ",
	} {
		_, err := openEndpoint(t, rawURL)
		if text := fmt.Sprint(err); !errors.As(err, new(UsageError)) || !strings.Contains(text, want) || strings.Contains(text, "hunter2") {
			t.Errorf("%s: got %v, want %q and no secret", rawURL, err, want)
		}
	}
}

func TestTheEventOfStripeMustHaveTheSamplesID(t *testing.T) {
	t.Parallel()
	for payload, want := range map[string]string{
		`{"id": "evt_1", "amount": 12345678901234567890}`: "12345678901234567890",
		`{"id": "cs_1"}`: "another id",
		`null`:           "not a JSON object",
	} {
		event, err := stripeEvent(yekbar.Message{ID: "evt_1", Payload: []byte(payload)}, false)
		if got := fmt.Sprint(string(event), err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", payload, got, want)
		}
	}
}
