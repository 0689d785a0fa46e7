package natsbroker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// Receive returns the messages that have arrived, at most limit. If there are none,
// it waits for one. Concurrent calls take turns.
func (s *Source) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if limit < 1 {
		return nil, fmt.Errorf("yekbar/broker/natsbroker: Receive with limit %d: at least 1 is needed", limit)
	}
	if err := s.receiving.Lock(ctx); err != nil {
		return nil, err
	}
	defer s.receiving.Unlock()
	if s.nc.IsClosed() {
		return nil, broker.ErrClosed
	}
	if err := context.Cause(s.oldUnused); err != nil {
		return nil, err
	}
	s.monitor.start.Do(s.startMonitor)
	for {
		ds, err := s.fetch(ctx, limit)
		if err == nil {
			return ds, nil
		}
		if err := s.receiveProblem(ctx, err); err != nil {
			return nil, err
		}
	}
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

// receiveProblem maps an error of fetch to what Receive returns. It returns nil if a new request
// should work.
func (s *Source) receiveProblem(ctx context.Context, err error) error {
	var ended *requestEndedError
	switch {
	// While the client library tries silent servers, it can take until the deadline to learn of
	// the outage. The worker would take ctx.Err() for the outage's end.
	case ctx.Err() != nil && !errors.Is(err, broker.ErrOutage):
		return ctx.Err()
	case s.ctx.Err() != nil || errors.Is(err, broker.ErrClosed):
		return broker.ErrClosed
	case s.oldUnused.Err() != nil:
		return context.Cause(s.oldUnused)
	case errors.Is(err, broker.ErrOutage):
		return fmt.Errorf("yekbar/broker/natsbroker: consumer %q of the stream %q: %w", s.config.Durable, s.config.Stream, err)
	case errors.As(err, &ended):
		return s.explainEnd(ctx, ended)
	case errors.Is(err, jetstream.ErrNoHeartbeat): // older servers don't answer for a missing consumer
		if _, why := s.refresh(ctx); isMissing(why) {
			return why
		}
	}
	return problem(s.js, err, "consumer %q of the stream %q", s.config.Durable, s.config.Stream)
}

// explainEnd returns why the server ended a request for messages. The server uses
// the same status for several reasons, so explainEnd looks at the consumer. If the
// consumer was deleted, or has settings that this package can't work with, a person
// must act. If its limits were lowered or its leader changed, a new request works. Then
// explainEnd returns nil, unless the previous request has only just been ended too.
func (s *Source) explainEnd(ctx context.Context, ended *requestEndedError) error {
	now, err := s.refresh(ctx)
	switch {
	case isMissing(err), errors.Is(err, jetstream.ErrNotPullConsumer):
		return err
	case err != nil:
		return fmt.Errorf("%w: %w", broker.ErrOutage, err)
	}
	if err := checkConsumer(s.config, now); err != nil {
		return err
	}
	if ended.status == statusBadRequest {
		return fmt.Errorf("yekbar/broker/natsbroker: consumer %q of the stream %q: %w", s.config.Durable, s.config.Stream, ended)
	}
	s.pull.applyLimits(now.consumer.Config)

	endedAgain := time.Since(s.pull.lastEnded) < callTimeout
	s.pull.lastEnded = time.Now()
	if !endedAgain {
		return nil
	}
	return fmt.Errorf("yekbar/broker/natsbroker: consumer %q of the stream %q: %w", s.config.Durable, s.config.Stream,
		&mappedError{ended.Error(), []error{broker.ErrOutage, ended}})
}

// A requestEndedError says why the server ended a request for messages.
type requestEndedError struct{ status, description string }

func (e *requestEndedError) Error() string {
	return "the server ended the request for messages: " + e.status + " " + e.description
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
