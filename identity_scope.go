package yekbar

import (
	"cmp"
	"strings"
)

// ScopeTopic is a Config.Scope that makes the topic a part of the identity.
func ScopeTopic(m *Message) string { return m.Topic }

// ScopeGlobal is a Config.Scope for a source whose IDs are unique over all topics.
func ScopeGlobal(*Message) string { return "" }

// OriginHeader names where a message was first published, if the broker has passed it on
// from there. Several origins can share one Message.Topic. Adapters set the header to
//
//   - the ARN of the SNS topic, unless the subscription has raw delivery;
//   - "EXCHANGE/KEY" on RabbitMQ, except for the default exchange;
//   - "STREAM/SUBJECT" on NATS, if the message was sourced or republished from that stream.
const OriginHeader = "yekbar-origin"

// ScopeOrigin is a Config.Scope for IDs that are unique only within their origin, such as one
// of several SNS topics that feed a queue; see [OriginHeader]. Without an origin it is
// ScopeTopic. So a renamed origin, or a switch to raw delivery, makes late copies look new.
func ScopeOrigin(m *Message) string {
	return cmp.Or(scopeEscaper.Replace(m.Header.Get(OriginHeader)), m.Topic)
}

var scopeEscaper = strings.NewReplacer("%", "%25", " ", "%20", "|", "%7C")
