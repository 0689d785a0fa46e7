package natsbroker

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/yekbar-go/yekbar/broker"
)

const (
	// maxRequests is how many requests for messages may be open. They share
	// broker.ReceiveBytes, which is far below the 64 MiB (max_pending) at which a server
	// disconnects a client.
	maxRequests  = 4
	requestBytes = broker.ReceiveBytes / maxRequests
	// oldServerMessages replaces the limit in bytes if limitsBytes is false.
	oldServerMessages = 32
)

// A request asks the server for messages. Each open one has a subscription of its own,
// because nothing else tells which request a message answers. Later requests reuse it.
type request struct {
	sub      *nats.Subscription
	messages int    // how many the server may still send; 0: the request is over
	maxBytes int    // 0: no limit
	bytes    int    // of the messages that have arrived
	pinID    string // of the pin that it names
}

// limitsBytes reports whether requests to a server of this version may have max_bytes. If
// a redelivery doesn't fit, 2.10.7 counts it as delivered, and repeats another message.
// 2.10.17 is known to do neither.
func limitsBytes(version string) bool { return isAtLeast(version, 2, 10, 17) }

// nextRequest returns the limits of the request that a Receive with this limit needs. If it needs
// none, messages is 0. A maxBytes of 0 means no limit.
func (p *pull) nextRequest(limit int) (messages, maxBytes int) {
	requested, bytes := p.outstanding()

	// A large message is requested without a limit in bytes. So it must be the only one.
	if p.nextIsLarge {
		if requested+len(p.buffered) == 0 {
			return 1, 0
		}
		return 0, 0
	}

	room := min(limit-len(p.buffered), p.maxRequested)
	maxBytes = p.maxBytes
	if p.oldServer {
		room = min(room, oldServerMessages)
		maxBytes = 0
	}

	// Waiting until more than half of the room is free saves many small requests.
	halfIsRequested := 2*requested >= room
	tooManyBytes := bytes+maxBytes > broker.ReceiveBytes
	if halfIsRequested || tooManyBytes {
		return 0, 0
	}
	return room - requested, maxBytes
}

// outstanding returns how many messages the open requests may still bring. bytes is the size that
// they may still bring, plus that of the buffer.
func (p *pull) outstanding() (messages, bytes int) {
	for _, r := range p.requests {
		if r.messages > 0 {
			messages += r.messages
			bytes += max(0, r.maxBytes-r.bytes)
		}
	}
	for _, d := range p.buffered {
		bytes += d.size()
	}
	return messages, bytes
}

// request sends the next request, if one is needed.
func (p *pull) request(limit int) error {
	// A standby needs only the message that brings the pin. A reset follows, which delivers it again.
	isStandby := p.group != "" && p.pinID == ""
	if isStandby {
		limit = 1
	}

	messages, maxBytes := p.nextRequest(limit)
	free := slices.IndexFunc(p.requests[:], func(r request) bool { return r.messages == 0 })
	if messages == 0 || free < 0 {
		return nil
	}

	r := &p.requests[free]
	if r.sub == nil {
		sub, err := p.nc.ChanSubscribe(p.nc.NewInbox(), p.msgs)
		if err != nil {
			return err
		}
		r.sub = sub
	}

	body := fmt.Appendf(nil, `{"batch":%d,"max_bytes":%d,"expires":%d,"idle_heartbeat":%d`, messages, maxBytes, p.expires, p.heartbeat)
	if p.group != "" {
		body = fmt.Appendf(body, `,"group":%q,"id":%q`, p.group, p.pinID)
	}
	body = append(body, '}')
	if err := p.nc.PublishRequest(p.subject, r.sub.Subject, body); err != nil {
		return err
	}

	*r = request{sub: r.sub, messages: messages, maxBytes: maxBytes, pinID: p.pinID}
	p.lastRequest = time.Now()
	p.nextIsLarge = false
	return nil
}

// requestOf returns the request that m answers, or nil if unsubscribe has ended it.
func (p *pull) requestOf(m *nats.Msg) *request {
	for i := range p.requests {
		if p.requests[i].sub == m.Sub {
			return &p.requests[i]
		}
	}
	return nil
}

// noteMessage counts a message that has arrived. r is nil if unsubscribe has ended the request.
func (r *request) noteMessage(size int) {
	if r == nil {
		return
	}
	r.messages = max(0, r.messages-1)
	r.bytes += size

	// If a message fills the request exactly, the server ends the request without a status.
	if r.bytes == r.maxBytes {
		r.messages = 0
	}
}

// noteEnd handles the status that ends a request. It subtracts only the messages that the
// server won't send: in a cluster, the status can overtake the others.
func (r *request) noteEnd(status nats.Header) {
	left, err := strconv.Atoi(status.Get(headerMessagesLeft))
	if err != nil {
		left = r.messages
	}
	r.messages = max(0, r.messages-left)
}

// usePin makes further requests name this pin, or none if id is "".
func (p *pull) usePin(id string) {
	// The server refuses the requests of an ended pin. That must not be taken for the end of the next.
	if p.pinID != "" && p.pinID != id {
		p.unsubscribe()
	}
	p.pinID = id
}

// unsubscribe ends all requests. Messages that the server sends before it knows this still
// arrive.
func (p *pull) unsubscribe() {
	asksForPin := p.group != "" && slices.ContainsFunc(p.requests[:], func(r request) bool { return r.messages > 0 && r.pinID == "" })

	for _, r := range p.requests {
		if r.sub == nil {
			continue
		}

		// Drain lets the messages arrive that are on their way. But without a connection, it would
		// renew the subscription when the connection is back. Both calls fail only if the
		// subscription or the connection is ending anyway.
		if p.nc.IsConnected() {
			_ = r.sub.Drain()
		} else {
			_ = r.sub.Unsubscribe()
		}
	}
	clear(p.requests[:])

	if asksForPin {
		p.dropEndedRequests()
	}
}

// dropEndedRequests has the server look through its requests, by sending one that expires at once.
// Otherwise the server could give the pin to an ended request, and nobody would get a message until
// that pin has run out.
func (p *pull) dropEndedRequests() {
	body := fmt.Appendf(nil, `{"batch":1,"expires":1,"group":%q}`, p.group)
	_ = p.nc.PublishRequest(p.subject, p.nc.NewInbox(), body) // fails only without a connection
}
