package natsbroker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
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

// fetch returns the messages that have arrived, at most limit. If there are none, it
// waits for one. s.receiving is locked.
func (s *Source) fetch(ctx context.Context, limit int) ([]broker.Delivery, error) {
	connCtx, connected := s.connection()
	if !connected {
		if why := s.nc.LastError(); why != nil {
			return nil, fmt.Errorf("%w: %w", broker.ErrOutage, why)
		}
		return nil, broker.ErrOutage
	}
	if s.pull.connLost != connCtx.Done() {
		s.pull.unsubscribe() // the server dropped the requests of the earlier connection
		s.pull.connLost = connCtx.Done()
		s.pull.oldServer = !limitsBytes(s.nc.ConnectedServerVersion())
	}
	for {
		err := s.readArrived()
		if s.config.SingleActive {
			if err := s.restoreOrder(ctx); err != nil {
				return nil, err
			}
		}
		s.pull.buffered = slices.DeleteFunc(s.pull.buffered, func(d *delivery) bool { return d.Err() != nil })
		if err == nil {
			err = s.pull.request(limit)
		}
		if n := adapter.Fitting(s.pull.buffered, limit, (*delivery).size); n > 0 {
			ds := make([]broker.Delivery, n)
			for i, d := range s.pull.buffered[:n] {
				ds[i] = d
			}
			s.pull.buffered = slices.Delete(s.pull.buffered, 0, n)
			return ds, nil // an error that lasts comes back with the next call
		}
		if err == nil {
			err = s.waitForMessage(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
}

// waitForMessage waits for a message and handles it.
func (s *Source) waitForMessage(ctx context.Context) error {
	silence := time.NewTimer(2 * s.pull.heartbeat)
	defer silence.Stop()
	select {
	case m := <-s.pull.msgs:
		s.pull.lastEmpty = time.Now()
		return s.handle(m)
	case <-ctx.Done():
		s.pull.unsubscribe()
		return ctx.Err()
	case <-s.pull.connLost:
		return broker.ErrOutage
	case <-s.oldUnused.Done():
		return context.Cause(s.oldUnused)
	case <-silence.C:
		s.pull.unsubscribe()
		return jetstream.ErrNoHeartbeat
	}
}

// readArrived handles everything that has arrived, without waiting.
func (s *Source) readArrived() error {
	for now := time.Now(); ; now = time.Now() {
		if len(s.pull.msgs) == 0 {
			s.pull.lastEmpty = now
			return nil
		}
		if err := s.handle(<-s.pull.msgs); err != nil {
			return err
		}
	}
}

// handle makes a delivery of a message, or evaluates a status of the server.
func (s *Source) handle(m *nats.Msg) error {
	p := &s.pull
	status := ""
	if m.Reply == "" { // a message has a subject for its acknowledgement
		status = m.Header.Get("Status")
	}
	r := p.requestOf(m)
	switch {
	case status == "" && s.config.SingleActive:
		pinID, pinSize := takePinID(m)
		r.noteMessage(m.Size() - pinSize) // the server doesn't count that header
		s.addToRun(m, pinID)
	case status == "":
		r.noteMessage(m.Size())
		p.buffered = append(p.buffered, s.newSharedDelivery(m, p.lastEmpty))
	case r == nil, status == statusHeartbeat:
	case status == statusWrongPin:
		s.losePin()
	case status == statusExpired:
		r.noteEnd(m.Header)
	case status == statusConflict && m.Header.Get(headerBytesLeft) != "":
		r.noteEnd(m.Header)
		p.nextIsLarge = p.nextIsLarge || m.Header.Get(headerBytesLeft) == strconv.Itoa(r.maxBytes)
	default:
		p.unsubscribe()
		return &requestEndedError{status, m.Header.Get("Description")}
	}
	return nil
}

var _ broker.Buffering = (*Source)(nil)

// GiveBackBuffer implements broker.Buffering. It also ends the requests, which would fetch
// the messages again.
func (s *Source) GiveBackBuffer() {
	if !s.receiving.TryLock() {
		return
	}
	defer s.receiving.Unlock()
	s.pull.unsubscribe()
	_ = s.readArrived() // an error is about a request that has just been ended
	s.pull.buffered = slices.DeleteFunc(s.pull.buffered, func(d *delivery) bool {
		return d.Nack(s.ctx, 0) == nil
	})
}

// maintainBuffer takes over while nobody calls Receive: it stops requesting messages,
// and extends the leases of those that have arrived. It runs until the source is
// closed.
func (s *Source) maintainBuffer() {
	tick := time.NewTicker(max(s.caps.Lease/3, time.Millisecond))
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-s.ctx.Done():
			return
		}
		if !s.receiving.TryLock() {
			continue // a Receive is running
		}
		s.pull.unsubscribe()
		_ = s.readArrived() // an error is about a request that has just been ended
		s.pull.buffered = slices.DeleteFunc(s.pull.buffered, func(d *delivery) bool {
			return errors.Is(d.Extend(s.ctx), broker.ErrLost) // after other errors the next call may work
		})
		s.receiving.Unlock()
	}
}

// A requestEndedError says why the server ended a request for messages.
type requestEndedError struct{ status, description string }

func (e *requestEndedError) Error() string {
	return "the server ended the request for messages: " + e.status + " " + e.description
}
