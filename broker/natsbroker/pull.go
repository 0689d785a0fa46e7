package natsbroker

import (
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

const (
	// pullExpires is how long the server keeps a request for messages open. For that long, a frozen
	// process still takes messages from the others. It must be two heartbeats or more.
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

// A pull has a source's open requests for messages, and its buffer. Hold Source.receiving to use
// it, except for the fields that never change.
type pull struct {
	// These fields never change.
	nc      *nats.Conn
	subject string         // where requests are sent
	group   string         // the consumer's priority group; "" without SourceConfig.SingleActive
	msgs    chan *nats.Msg // messages and statuses that have arrived, also for ended requests

	// applyLimits sets these fields.
	maxRequested int // how many messages may be outstanding
	maxBytes     int // of one request
	expires      time.Duration
	heartbeat    time.Duration

	requests    [maxRequests]request
	pinID       string          // of the pin that the requests name
	connLost    <-chan struct{} // closed when the connection of the requests is lost
	oldServer   bool            // see limitsBytes
	nextIsLarge bool            // the next message alone has more than maxBytes
	lastRequest time.Time       // when the last request was sent
	lastEnded   time.Time       // when the server last ended a request before its time
	leader      string          // of the consumer; see followLeader

	lastEmpty time.Time   // when msgs was last seen empty
	buffered  []*delivery // deliveries that Receive has not returned yet
}

// apiPrefix returns the prefix of all subjects of the server's API.
func apiPrefix(js jetstream.JetStream) string {
	options := js.Options()
	switch {
	case options.Domain != "":
		return "$JS." + options.Domain + ".API."
	case options.APIPrefix != "":
		return strings.TrimSuffix(options.APIPrefix, ".") + "."
	}
	return jetstream.DefaultAPIPrefix
}

// consumerAPI returns the subject of a request about the consumer, such as "INFO".
func (c SourceConfig) consumerAPI(js jetstream.JetStream, request string) string {
	return apiPrefix(js) + "CONSUMER." + request + "." + c.Stream + "." + c.Durable
}

func newPull(js jetstream.JetStream, c SourceConfig, consumer jetstream.ConsumerConfig) pull {
	p := pull{
		nc:        js.Conn(),
		subject:   c.consumerAPI(js, "MSG.NEXT"),
		lastEmpty: time.Now(),

		// The client library drops messages if the channel is full, so it has room to spare.
		msgs: make(chan *nats.Msg, 4*pullMaxMessages),
	}
	if c.SingleActive {
		p.group = consumer.PriorityGroups[0]
	}
	p.applyLimits(consumer)
	return p
}

// applyLimits keeps the requests within the limits of the consumer.
func (p *pull) applyLimits(consumer jetstream.ConsumerConfig) {
	p.maxRequested = pullMaxMessages
	if consumer.MaxRequestBatch > 0 {
		p.maxRequested = min(p.maxRequested, consumer.MaxRequestBatch)
	}

	p.maxBytes = requestBytes
	if consumer.MaxRequestMaxBytes > 0 {
		p.maxBytes = min(p.maxBytes, consumer.MaxRequestMaxBytes)
	}

	p.expires = pullExpires
	if consumer.MaxRequestExpires > 0 {
		p.expires = min(p.expires, consumer.MaxRequestExpires)
	}
	p.heartbeat = min(pullHeartbeat, p.expires/2)
}

// dropLost removes the deliveries from the buffer that can't be settled any more.
func (p *pull) dropLost() {
	p.buffered = slices.DeleteFunc(p.buffered, func(d *delivery) bool { return d.Err() != nil })
}

// discardArrived drops the messages and statuses that have not been read.
func (p *pull) discardArrived() {
	for len(p.msgs) > 0 {
		<-p.msgs
	}
}

// take removes as many deliveries from the start of the buffer as one Receive may return.
func (p *pull) take(limit int) []broker.Delivery {
	n := adapter.Fitting(p.buffered, limit, (*delivery).size)
	if n == 0 {
		return nil
	}

	deliveries := make([]broker.Delivery, n)
	for i, d := range p.buffered[:n] {
		deliveries[i] = d
	}
	p.buffered = slices.Delete(p.buffered, 0, n)
	return deliveries
}
