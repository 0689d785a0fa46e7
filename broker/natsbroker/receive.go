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
	if err := context.Cause(s.whileOldUnused); err != nil {
		return nil, err
	}
	s.monitor.start.Do(s.startMonitor)

	for {
		deliveries, err := s.fetch(ctx, limit)
		if err == nil {
			return deliveries, nil
		}
		if err := s.receiveProblem(ctx, err); err != nil && !s.awaitReplacement(ctx, err) {
			return nil, err
		}
	}
}

// fetch returns the messages that have arrived, at most limit. If there are none, it
// waits for one. s.receiving is locked.
func (s *Source) fetch(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if err := s.followConnection(); err != nil {
		return nil, err
	}

	for {
		err := s.readArrived()

		if err := s.checkEnd(ctx); err != nil {
			return nil, err
		}

		// A pinned consumer's buffer may be out of order, so nothing is returned if this fails.
		if s.config.SingleActive {
			if err := s.restoreOrder(ctx); err != nil {
				return nil, err
			}
		}

		// The request is sent before Receive returns, so that the server works while the worker does.
		s.pull.dropLost()
		if err == nil {
			err = s.pull.request(limit)
		}

		// Deliveries come before an error. If its cause lasts, a later call meets it again.
		if deliveries := s.pull.take(limit); len(deliveries) > 0 {
			return deliveries, nil
		}
		if err != nil {
			return nil, err
		}

		if err := s.waitForMessage(ctx); err != nil {
			return nil, err
		}
	}
}

// followConnection returns an outage if there is no connection. On a new connection, it ends the
// requests of the previous one. s.receiving is locked.
func (s *Source) followConnection() error {
	connCtx, connected := s.connection()
	if !connected {
		if why := s.nc.LastError(); why != nil {
			return fmt.Errorf("%w: %w", broker.ErrOutage, why)
		}
		return broker.ErrOutage
	}

	// The server has dropped the old requests, and the new connection may be to another server.
	isNew := s.pull.connLost != connCtx.Done()
	if isNew {
		s.pull.unsubscribe()
		s.pull.connLost = connCtx.Done()
		s.pull.oldServer = !limitsBytes(s.nc.ConnectedServerVersion())
	}
	return nil
}

// waitForMessage waits for a message or a status, and handles it. s.receiving is locked.
func (s *Source) waitForMessage(ctx context.Context) error {
	silence, cancel := withPatience(context.Background(), s.nc, 2*s.pull.heartbeat)
	defer cancel()

	select {
	case m := <-s.pull.msgs:
		s.pull.lastEmpty = time.Now()
		return s.handle(m)

	case <-ctx.Done():
		// An open request would go on taking messages that other processes could handle.
		s.pull.unsubscribe()
		return ctx.Err()

	case <-s.pull.connLost:
		// Close ends the wait in this way too. receiveProblem tells the two apart.
		return broker.ErrOutage

	case <-s.whileOldUnused.Done():
		return context.Cause(s.whileOldUnused)

	case <-silence.Done():
		if len(s.pull.msgs) > 0 {
			return nil
		}

		// Two heartbeats are missing, so the requests count as lost. The next call sends new ones.
		s.pull.unsubscribe()
		return jetstream.ErrNoHeartbeat
	}
}

// readArrived handles everything that has arrived, without waiting. s.receiving is locked.
func (s *Source) readArrived() error {
	for {
		// Leases are counted from lastEmpty. The clock is read first, so that lastEmpty is not later
		// than the arrival of the next message.
		now := time.Now()
		if len(s.pull.msgs) == 0 {
			s.pull.lastEmpty = now
			return nil
		}

		if err := s.handle(<-s.pull.msgs); err != nil {
			return err
		}
	}
}

// handle adds a message to the buffer, or acts on a status of the server. s.receiving is locked.
func (s *Source) handle(m *nats.Msg) error {
	// A stored message may have a header named Status too. But unlike a status, it has a reply
	// subject for its acknowledgement.
	status := ""
	if m.Reply == "" {
		status = m.Header.Get("Status")
	}

	req := s.pull.requestOf(m)
	switch {
	case status != "":
		return s.handleStatus(req, status, m.Header)

	case s.config.SingleActive:
		// The server doesn't count the pin's header against the request's limit in bytes.
		pinID, pinSize := takePinID(m)
		req.noteMessage(m.Size() - pinSize)
		s.addToRun(m, s.pinOf(req, pinID))

	default:
		req.noteMessage(m.Size())
		s.pull.buffered = append(s.pull.buffered, s.newSharedDelivery(m, s.pull.lastEmpty))
	}
	return nil
}

// handleStatus acts on a status that answers req. req is nil if unsubscribe has ended the request.
func (s *Source) handleStatus(req *request, status string, header nats.Header) error {
	switch {
	case req == nil, status == statusHeartbeat:
		return nil

	case status == statusWrongPin:
		s.losePin()

	case status == statusExpired:
		req.noteEnd(header)

	case status == statusConflict && header.Get(headerBytesLeft) != "":
		req.noteEnd(header)

		// If all bytes of the request are left, the next message alone is too large for it.
		if header.Get(headerBytesLeft) == strconv.Itoa(req.maxBytes) {
			s.pull.nextIsLarge = true
		}

	default:
		s.pull.unsubscribe()
		return &requestEndedError{status: status, description: header.Get("Description")}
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

	case s.whileOldUnused.Err() != nil:
		return context.Cause(s.whileOldUnused)

	case errors.Is(err, broker.ErrOutage):
		return s.nameConsumer(err)

	case errors.As(err, &ended):
		return s.explainEnd(ctx, ended)

	case errors.Is(err, jetstream.ErrNoHeartbeat):
		// Older servers don't answer a request to a missing consumer.
		now, why := s.refresh(ctx)
		if isMissing(why) {
			return why
		}

		// A request is lost if it arrives just when the leader steps down.
		if why == nil && s.pull.followLeader(now) {
			return nil
		}
	}
	return problem(s.js, err, "consumer %q of the stream %q", s.config.Durable, s.config.Stream)
}

// nameConsumer adds the consumer's name to err. Unlike problem, it adds no advice.
func (s *Source) nameConsumer(err error) error {
	return fmt.Errorf("yekbar/broker/natsbroker: consumer %q of the stream %q: %w", s.config.Durable, s.config.Stream, err)
}

// explainEnd returns why the server ended a request for messages, or nil if a new request should
// work. The server uses the same status for several reasons, so explainEnd looks at the consumer.
func (s *Source) explainEnd(ctx context.Context, ended *requestEndedError) error {
	// If the consumer was deleted, or this package can't work with it, a person must act.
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
		return s.nameConsumer(ended)
	}

	// The consumer's limits may have been lowered.
	s.pull.applyLimits(now.consumer.Config)

	if s.pull.followLeader(now) {
		return nil
	}

	// If the server ends one request after another, Receive must not repeat them without a pause.
	endedAgain := time.Since(s.pull.lastEnded) < callTimeout
	s.pull.lastEnded = time.Now()
	if endedAgain {
		return s.nameConsumer(&mappedError{ended.Error(), []error{broker.ErrOutage, ended}})
	}
	return nil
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

	s.endRequests()

	// A delivery stays in the buffer if it can't be given back.
	s.pull.buffered = slices.DeleteFunc(s.pull.buffered, func(d *delivery) bool {
		return d.Nack(s.ctx, 0) == nil
	})
}

// endRequests ends all requests, and adds the messages that have arrived to the buffer.
// s.receiving is locked.
func (s *Source) endRequests() {
	s.pull.unsubscribe()
	_ = s.readArrived() // only a status for an open request is an error
}

// maintainBuffer looks after the buffer while nobody calls Receive, as in a worker that is full or
// paused. It runs until the source is closed.
func (s *Source) maintainBuffer() {
	tick := time.NewTicker(max(s.caps.Lease/3, time.Millisecond))
	defer tick.Stop()

	for {
		select {
		case <-tick.C:
			s.extendBuffered()
		case <-s.ctx.Done():
			return
		}
	}
}

// extendBuffered stops requesting messages, and extends the leases of those in the buffer. It does
// nothing while Receive runs.
func (s *Source) extendBuffered() {
	if !s.receiving.TryLock() {
		return
	}
	defer s.receiving.Unlock()

	s.endRequests()

	// After any error but ErrLost the delivery stays, because the next extension may work.
	s.pull.buffered = slices.DeleteFunc(s.pull.buffered, func(d *delivery) bool {
		return errors.Is(d.Extend(s.ctx), broker.ErrLost)
	})
}
