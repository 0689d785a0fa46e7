package natsbroker

import (
	"fmt"
	"slices"
	"strconv"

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
	messages int // how many the server may still send; 0: the request is over
	maxBytes int // 0: no limit
	bytes    int // of the messages that have arrived
}

// limitsBytes reports whether requests to a server of this version may have max_bytes. If
// a redelivery doesn't fit, 2.10.7 counts it as delivered, and repeats another message.
// 2.10.17 is known to do neither.
func limitsBytes(version string) bool { return isAtLeast(version, 2, 10, 17) }

// nextRequest returns the limits of the request that a Receive with this limit needs. It
// needs none (0 messages) while at least half of its room is requested.
func (p *pull) nextRequest(limit int) (messages, maxBytes int) {
	requested, bytes := 0, 0
	for _, r := range p.requests {
		if r.messages > 0 {
			requested += r.messages
			bytes += max(0, r.maxBytes-r.bytes)
		}
	}
	for _, d := range p.buffered {
		bytes += d.size()
	}
	room, maxBytes := min(limit-len(p.buffered), p.maxRequested), p.maxBytes
	if p.oldServer {
		room, maxBytes = min(room, oldServerMessages), 0
	}
	switch {
	case p.nextIsLarge && requested+len(p.buffered) == 0:
		return 1, 0
	case p.nextIsLarge, 2*requested >= room, bytes+maxBytes > broker.ReceiveBytes:
		return 0, 0
	}
	return room - requested, maxBytes
}

// request sends the next request, if one is needed.
func (p *pull) request(limit int) error {
	// A standby needs only the message that brings the pin. A reset follows, which delivers it again.
	if isStandby := p.group != "" && p.pinID == ""; isStandby {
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
	*r = request{sub: r.sub, messages: messages, maxBytes: maxBytes}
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
	if r.bytes == r.maxBytes {
		r.messages = 0 // the server sends no status in this case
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

// forgetRequests counts all requests as over. Their messages can still arrive.
func (p *pull) forgetRequests() {
	for i := range p.requests {
		p.requests[i].messages = 0
	}
}

// unsubscribe ends all requests. Messages that the server sends before it knows this still
// arrive.
func (p *pull) unsubscribe() {
	for _, r := range p.requests {
		if r.sub == nil {
			continue
		}
		end := r.sub.Drain
		if !p.nc.IsConnected() {
			end = r.sub.Unsubscribe // Drain would renew the subscription when the connection is back
		}
		_ = end() // fails if the subscription has already ended
	}
	clear(p.requests[:])
}
