package natsbroker

import (
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	// pullExpires is how long the server keeps a request for messages open. So long, a
	// frozen process still takes messages from the others. It must be two heartbeats or more.
	pullExpires = 10 * time.Second
	// pullHeartbeat is how often the server shows that it still has the request.
	pullHeartbeat = 5 * time.Second
	// pullMaxMessages is how many requested messages may be outstanding.
	pullMaxMessages = 1000
)

// Statuses that the server sends in place of a message. explainEnd handles all
// others.
const (
	statusHeartbeat  = "100"
	statusExpired    = "408" // the request has expired
	statusConflict   = "409" // with headerBytesLeft: the request is complete, or the next message doesn't fit
	statusBadRequest = "400"

	headerMessagesLeft = "Nats-Pending-Messages"
	headerBytesLeft    = "Nats-Pending-Bytes"
)

// A pull requests messages from the server. Hold Source.receiving to use it.
type pull struct {
	nc           *nats.Conn
	subject      string // where requests are sent
	group        string // the consumer's priority group; "" without SourceConfig.SingleActive
	maxRequested int    // how many messages may be outstanding
	maxBytes     int    // of one request
	expires      time.Duration
	heartbeat    time.Duration

	msgs        chan *nats.Msg // messages that arrived, also for earlier subscriptions
	requests    [maxRequests]request
	pinID       string          // of the pin that the requests name
	connLost    <-chan struct{} // closed when the connection of the requests is lost
	oldServer   bool            // see limitsBytes
	nextIsLarge bool            // the next message alone has more than maxBytes
	lastEmpty   time.Time       // when msgs was last seen empty
	lastEnded   time.Time       // when the server last ended a request before its time
	buffered    []*delivery     // deliveries that Receive has not returned yet
}

// apiPrefix returns the prefix of all subjects of the server's API.
func apiPrefix(js jetstream.JetStream) string {
	prefix := jetstream.DefaultAPIPrefix
	switch o := js.Options(); {
	case o.Domain != "":
		prefix = "$JS." + o.Domain + ".API."
	case o.APIPrefix != "":
		prefix = strings.TrimSuffix(o.APIPrefix, ".") + "."
	}
	return prefix
}

// consumerAPI returns the subject of a request about the consumer, such as "INFO".
func (c SourceConfig) consumerAPI(js jetstream.JetStream, request string) string {
	return apiPrefix(js) + "CONSUMER." + request + "." + c.Stream + "." + c.Durable
}

func newPull(js jetstream.JetStream, c SourceConfig, info jetstream.ConsumerConfig) pull {
	p := pull{
		nc:        js.Conn(),
		subject:   c.consumerAPI(js, "MSG.NEXT"),
		msgs:      make(chan *nats.Msg, 4*pullMaxMessages), // the client library drops messages when it is full
		lastEmpty: time.Now(),
	}
	if c.SingleActive {
		p.group = info.PriorityGroups[0]
	}
	p.applyLimits(info)
	return p
}

// applyLimits keeps the requests within the limits of the consumer.
func (p *pull) applyLimits(info jetstream.ConsumerConfig) {
	p.maxRequested = pullMaxMessages
	p.maxBytes = requestBytes
	p.expires = pullExpires
	if info.MaxRequestMaxBytes > 0 {
		p.maxBytes = min(p.maxBytes, info.MaxRequestMaxBytes)
	}
	if info.MaxRequestBatch > 0 {
		p.maxRequested = min(p.maxRequested, info.MaxRequestBatch)
	}
	if info.MaxRequestExpires > 0 {
		p.expires = min(p.expires, info.MaxRequestExpires)
	}
	p.heartbeat = min(pullHeartbeat, p.expires/2)
}
