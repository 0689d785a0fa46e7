package cloudevents

import (
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/headers"
)

// transportHeaders are headers that the servers and clients of a transport
// write on each message: its place in the broker, earlier deliveries, a
// signature. The names are in lower case. A header with "" is never sent on.
// The value of the others is the attribute with the same information: they are
// sent on only if the message doesn't have that attribute.
var transportHeaders = map[string]string{
	"nats-msg-id": "id", "nats-expected-stream": "", "nats-stream": "", "nats-subject": "", "nats-sequence": "", "nats-time-stamp": "",
	"nats-last-sequence": "", "nats-num-pending": "", "nats-upto-sequence": "", "nats-stream-source": "", "nats-marker-reason": "",
	"nats-request-info": "", "nats-counter-sources": "",

	"x-death": "", "x-first-death-exchange": "", "x-first-death-queue": "", "x-first-death-reason": "",
	"x-last-death-exchange": "", "x-last-death-queue": "", "x-last-death-reason": "",
	"x-delivery-count": "", "x-acquired-count": "", "x-stream-offset": "",

	"webhook-id": "id", "webhook-timestamp": "", "webhook-signature": "",

	yekbar.OriginHeader: "", headers.SentType: "", headers.SentKey: "",
}

// amqpProperty is the prefix of headers that are properties of an AMQP message.
const amqpProperty = "amqp:"

// contentProperties are the AMQP properties that describe the content. To other
// transports they are sent without the prefix, because HTTP and NATS allow no
// colon in the name of a header.
var contentProperties = map[string]bool{"content-encoding": true, "correlation-id": true, "app-id": true}

// attributePrefixes are the prefixes of attributes in all bindings, in lower
// case. Those from amqpPrefixes on are AMQP's.
var attributePrefixes = []string{"ce-", "ce_", "cloudevents:", "cloudevents_"}

const amqpPrefixes = 2

// Sent returns the headers of m that a publisher sends. A message that was
// received has headers that its transport wrote. If it is sent on, Sent leaves
// these out, and also attributes that are fields of m, in whatever binding they
// were written. So a message arrives the same, whichever way it took.
func (b *Binding) Sent(m *yekbar.Message) yekbar.Header {
	sent := make(yekbar.Header, 0, len(m.Header))
	// MQTT's attributes have no prefix. They can be recognised only if the
	// message is an event.
	overMQTT := b.Prefix != MQTT.Prefix && len(m.Header.Values(specVersion)) > 0
	for _, f := range m.Header {
		if overMQTT && hasAttribute(m, f.Name) {
			continue
		}
		if f, ok := b.sentHeader(m, f); ok {
			sent = append(sent, f)
		}
	}
	return sent
}

// sentHeader returns a header as it is sent. ok is false if it is left out.
func (b *Binding) sentHeader(m *yekbar.Message, f yekbar.HeaderField) (sent yekbar.HeaderField, ok bool) {
	name, toAMQP := strings.ToLower(f.Name), b.Prefix == AMQP.Prefix
	if attribute, ok := transportHeaders[name]; ok {
		return f, attribute != "" && !hasAttribute(m, attribute)
	}
	if property, ok := strings.CutPrefix(name, amqpProperty); ok && !toAMQP {
		f.Name = property
		return f, contentProperties[property]
	}
	for i, prefix := range attributePrefixes {
		attribute, ok := strings.CutPrefix(name, prefix)
		switch {
		case !ok:
			continue
		case hasAttribute(m, attribute):
			return f, false
		case i >= amqpPrefixes && !toAMQP: // other transports may not allow AMQP's prefix
			return yekbar.HeaderField{Name: b.Prefix + attribute, Value: []byte(b.encode(string(f.Value)))}, true
		}
	}
	return f, true
}

// hasAttribute reports whether m has the attribute in a field. It is always
// true for specversion.
func hasAttribute(m *yekbar.Message, attribute string) bool {
	f, ok := fieldOf(attribute)
	return attribute == specVersion || (ok && f.get(m) != "")
}
