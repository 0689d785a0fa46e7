package natsbroker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// A pin is the server's promise to deliver a consumer's messages only to this source, which is then
// the owner. The other sources are standbys. Each of them asks for one message. If nobody has the
// pin, the server gives it to the source that gets the next message.
//
// The pin is the lease of all deliveries together. When it ends, they are all lost.
type pin struct {
	adapter.Lease
	id string
}

const (
	// headerPin has the pin's ID in each delivery.
	headerPin = "Nats-Pin-Id"
	// statusWrongPin answers a request whose pin has ended.
	statusWrongPin = "423"

	// renewalsPerPin is how often a pin is renewed within its lifetime. A few renewals may fail.
	renewalsPerPin = 5
)

// takePinID removes the header that the server has added to a delivery, and returns its value.
// Otherwise the deliveries of one message would differ. size is the number of the added bytes.
//
// The server adds its header last. If an earlier one has a line break, the client library doesn't
// get that far. Then id is "".
func takePinID(m *nats.Msg) (id string, size int) {
	ids := m.Header[headerPin]
	if len(ids) == 0 {
		return "", 0
	}
	allRead := allHeadersWereRead(m)

	// The stored message has such a header too, if another program has passed on all that it got.
	id = ids[len(ids)-1]
	m.Header[headerPin] = ids[:len(ids)-1]
	if len(ids) == 1 {
		delete(m.Header, headerPin)
	}

	size = len(headerPin + ": " + id + "\r\n")
	if len(m.Header) == 0 {
		size += len("NATS/1.0\r\n\r\n")
	}
	if !allRead {
		return "", size
	}
	return id, size
}

// allHeadersWereRead reports whether the decoded message is as large as it was on the wire.
func allHeadersWereRead(m *nats.Msg) bool {
	decoded := nats.Msg{Subject: m.Subject, Reply: m.Reply, Header: m.Header, Data: m.Data}
	return decoded.Size() >= m.Size()
}

// pinOf returns the pin with which a message has come, or "" if that is unknown. restoreOrder then
// asks the server. inHeader is the result of takePinID.
func (s *Source) pinOf(req *request, inHeader string) string {
	// The server serves a request that names a pin only under that pin.
	if req != nil && req.pinID != "" {
		return req.pinID
	}

	// An ended request is no longer known. If it has brought another pin, the numbers have a gap.
	if p := s.heldPin(); p != nil && inHeader == "" {
		return p.id
	}
	return inHeader
}

// pinID returns the ID of the pin that the server has given out, or "".
func (s snapshot) pinID() string {
	if len(s.consumer.PriorityGroups) == 0 {
		return ""
	}
	return s.consumer.PriorityGroups[0].PinnedClientID
}

// heldPin returns the source's pin, or nil if the source is a standby.
func (s *Source) heldPin() *pin {
	if p := s.pin.Load(); p != nil && p.Err() == nil {
		return p
	}
	return nil
}

// takePin makes the source the owner. s.receiving is locked.
func (s *Source) takePin(id string) *pin {
	if s.heldPin() == nil {
		s.config.Logger.Info("this process is now the owner, and gets all messages", "stream", s.config.Stream, "consumer", s.config.Durable)
	}

	s.losePin()
	p := &pin{id: id}
	p.Begin(time.Now(), time.Duration(s.pinTTL.Load()), func() { s.loseRun(broker.ErrLost) })
	s.pin.Store(p)
	return p
}

// losePin makes the source a standby.
func (s *Source) losePin() {
	if p := s.pin.Load(); p != nil {
		p.Lose(broker.ErrLost)
	}
}

// keepPin renews the pin until the source is closed. Requests for messages renew it too, but a
// worker that is full or paused sends none.
//
// The server's leases of the deliveries are never extended. A cluster stores an extension like a
// delivery. In the middle of a reset, perhaps by another process, that would move the consumer past
// unacknowledged messages. So a message comes again after AckWait, and addToRun drops it.
func (s *Source) keepPin() {
	for {
		every := time.Duration(s.pinTTL.Load()) / renewalsPerPin
		select {
		case <-time.After(every):
		case <-s.ctx.Done():
			return
		}

		p := s.heldPin()
		if p == nil {
			continue
		}

		// If renewals keep failing, the pin runs out. Receive reports an outage.
		renewing, cancel := withPatience(s.ctx, s.nc, every)
		_ = s.renewPin(renewing, p)
		cancel()
	}
}

// renewPin sends a request for messages that no message fits into. The server renews the pin, and
// ends the request with a status. If the pin has ended, the error is broker.ErrLost.
func (s *Source) renewPin(ctx context.Context, p *pin) error {
	return p.Extend(ctx, func() (time.Duration, error) {
		body := fmt.Appendf(nil, `{"batch":1,"max_bytes":1,"expires":%d,"group":%q,"id":%q}`, time.Millisecond, s.pull.group, p.id)
		answer, err := s.nc.RequestWithContext(ctx, s.pull.subject, body)
		if err != nil {
			return 0, err
		}

		switch answer.Header.Get("Status") {
		case statusExpired, statusConflict:
			return time.Duration(s.pinTTL.Load()), nil
		default:
			return 0, broker.ErrLost
		}
	})
}

// handOver gives the pin up, so that a standby takes over at once. Close calls it after it has
// given the deliveries back.
func (s *Source) handOver(ctx context.Context) {
	p := s.heldPin()
	if p == nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	// The server would also take the pin from another source, so this one first checks its own.
	err := s.renewPin(ctx, p)
	if err == nil {
		err = s.unpin(ctx)
	}
	if err != nil && !errors.Is(err, broker.ErrLost) {
		s.config.Logger.Info("the consumer's pin could not be given up; another process takes over when it has run out",
			"stream", s.config.Stream, "consumer", s.config.Durable, "after", time.Duration(s.pinTTL.Load()), "error", err)
	}
}

// unpin doesn't use the client library's function, which needs the right to read the stream's state.
func (s *Source) unpin(ctx context.Context) error {
	answer, err := s.nc.RequestWithContext(ctx, s.config.consumerAPI(s.js, "UNPIN"), fmt.Appendf(nil, `{"group":%q}`, s.pull.group))
	if err != nil {
		return err
	}

	var result struct {
		Error *jetstream.APIError `json:"error"`
	}
	if err := json.Unmarshal(answer.Data, &result); err != nil || result.Error == nil {
		return err
	}
	return result.Error
}
