package natsbroker

import (
	"strings"

	"github.com/nats-io/nats.go"
)

// sourceHeader marks a message that its stream has taken from one of its sources. It has
// "STREAM SEQUENCE FILTER TRANSFORM SUBJECT …"; older servers write fewer fields.
const sourceHeader = "Nats-Stream-Source"

// originOf returns the value of yekbar.OriginHeader, or "".
func originOf(msg *nats.Msg) string {
	switch source := strings.Fields(msg.Header.Get(sourceHeader)); {
	case len(source) >= 5:
		return source[0] + "/" + source[4]
	case len(source) >= 2:
		return source[0] + "/" + msg.Subject
	case msg.Header.Get(nats.JSStream) != "": // republished
		return msg.Header.Get(nats.JSStream) + "/" + msg.Header.Get(nats.JSSubject)
	}
	return ""
}
