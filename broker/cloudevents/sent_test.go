package cloudevents_test

import (
	"reflect"
	"testing"

	"github.com/yekbar-go/yekbar"
)

func headerOf(pairs ...string) (h yekbar.Header) {
	for i := 0; i < len(pairs); i += 2 {
		h.Add(pairs[i], pairs[i+1])
	}
	return h
}

// Headers that a transport wrote are left out when a message is sent on.
// Headers of programs and producers are sent.
func TestHeadersThatAreSentOn(t *testing.T) {
	t.Parallel()
	whole := yekbar.Message{ID: "m-1", Source: "/shop", Type: "placed"}
	for _, test := range []struct {
		name, to string
		m        yekbar.Message
		is, want yekbar.Header
	}{
		{"the program's own", "Kafka", whole, headerOf("trace", "a", "id", "7", "Nats-TTL", "1h", "X-GitHub-Event", "push"), headerOf("trace", "a", "id", "7", "Nats-TTL", "1h", "X-GitHub-Event", "push")},
		{"IDs that are in a field", "Kafka", whole, headerOf("Nats-Msg-Id", "orders m-1", "webhook-id", "m-1", "ce-id", "m-1", "ce_id", "m-1", "cloudEvents:id", "m-1", "cloudEvents_id", "m-1"), yekbar.Header{}},
		{"IDs that are only in a header", "Kafka", yekbar.Message{}, headerOf("Nats-Msg-Id", "m-1", "ce-id", "m-1"), headerOf("Nats-Msg-Id", "m-1", "ce-id", "m-1")},
		{"written by servers", "AMQP", whole, headerOf("Nats-Sequence", "7", "x-death", "{}", yekbar.OriginHeader, "shop/paid", "x-first-death-queue", "q", "webhook-signature", "v1,x"), yekbar.Header{}},
		{"an event received over MQTT", "NATS", whole, headerOf("specversion", "1.0", "id", "m-1", "type", "placed", "subject", "mine"), headerOf("subject", "mine")},
		{"not an event", "NATS", whole, headerOf("id", "m-1", "type", "placed"), headerOf("id", "m-1", "type", "placed")},
		{"properties", "NATS", whole, headerOf("amqp:message-id", "m-1", "amqp:reply-to", "q", "amqp:correlation-id", "c"), headerOf("correlation-id", "c")},
		{"properties, sent to AMQP", "AMQP", whole, headerOf("amqp:reply-to", "q"), headerOf("amqp:reply-to", "q")},
		{"extensions of AMQP", "NATS", whole, headerOf("cloudEvents:tenant", "A B"), headerOf("ce-tenant", "A%20B")},
		{"extensions of AMQP, over MQTT", "MQTT", whole, headerOf("cloudEvents_tenant", "A B"), headerOf("tenant", "A B")},
		{"extensions of other transports", "Kafka", whole, headerOf("ce-tenant", "A%20B"), headerOf("ce-tenant", "A%20B")},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			b := bindings[test.to]
			test.m.Header = test.is
			if got := b.Sent(&test.m); !reflect.DeepEqual(got, test.want) {
				t.Errorf("sent %q, want %q", got, test.want)
			}
		})
	}
}
