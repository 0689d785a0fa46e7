package nats

import (
	"context"
	"net/url"
	"testing"

	natssdk "github.com/cloudevents/sdk-go/protocol/nats_jetstream/v2"
	cloudevents "github.com/cloudevents/sdk-go/v2"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/sdkevents"
)

// TestOfficialSDK sends events with the official SDK of CloudEvents in each mode, and
// receives them with a source. A publisher forwards them, and the SDK receives the same
// events.
//
// The SDK differs from the CloudEvents binding for NATS (1.0.3-wip): it neither
// percent-encodes nor decodes attributes, and in structured mode it sends no content type.
// SourceConfig has a setting for each.
func TestOfficialSDK(t *testing.T) {
	t.Parallel()
	for name, mode := range sdkevents.Modes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from, to := newSubscriptionOn(t, jetstream.StreamConfig{}), newSubscriptionOn(t, jetstream.StreamConfig{})
			sender, err := natssdk.NewSenderFromConn(from.js.Conn(), from.config.Stream, from.subject, nil)
			if err != nil {
				t.Fatal(err)
			}
			client, err := cloudevents.NewClient(sender)
			if err != nil {
				t.Fatal(err)
			}
			came := receiveWithTheSDK(t, to)
			from.config.Verbatim, from.config.Structured = name == "binary", name == "structured"
			source, publisher, seen := from.source(t), to.publisher(t), map[string]bool{}
			defer func() { _ = source.Close(context.WithoutCancel(t.Context())) }()
			for _, e := range sdkevents.All(t) {
				if result := client.Send(mode(t.Context()), e); !cloudevents.IsACK(result) {
					t.Fatal(result)
				}
				d := receiveOne(t, source)
				m, err := d.Message()
				if err != nil {
					t.Fatal(err)
				}
				sdkevents.Same(t, m, &e)
				sdkevents.Different(t, m, seen)
				if err := d.Ack(t.Context()); err != nil {
					t.Error(err)
				}

				m.Topic = to.subject
				if err := publisher.Publish(t.Context(), []*yekbar.Message{m}); err != nil {
					t.Fatal(err)
				}
				again := sdkevents.Next(t, came)
				decode(t, again)
				sdkevents.Same(t, m, again)
			}
		})
	}
}

// decode percent-decodes the attributes, which the SDK does not do.
func decode(t *testing.T, e *cloudevents.Event) {
	t.Helper()
	for value, set := range map[string]func(string){e.ID(): e.SetID, e.Source(): e.SetSource, e.Subject(): e.SetSubject} {
		plain, err := url.PathUnescape(value)
		if err != nil {
			t.Fatal(err)
		}
		set(plain)
	}
}

// receiveWithTheSDK returns the events that the SDK receives from the subject.
func receiveWithTheSDK(t *testing.T, s *subscription) <-chan cloudevents.Event {
	t.Helper()
	consumer, err := natssdk.NewConsumerFromConn(s.js.Conn(), s.config.Stream, s.subject, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	return sdkevents.Receive(t, consumer)
}
