package natsbroker

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// closeGrace is how long Close still waits after its context has ended. That is enough to close
// a connection that works.
const closeGrace = time.Second

// Close gives back all unsettled deliveries. It closes the connection only if
// OpenSource made it. If ctx ends first, the server delivers them again after AckWait.
func (s *Source) Close(ctx context.Context) error {
	var err error
	inTime := closeInTime(ctx, func() { err = s.giveBackAndClose(ctx) })
	if inTime {
		return err
	}

	// giveBackAndClose is still running, but no delivery may outlast Close.
	for _, d := range s.unsettledDeliveries() {
		d.Lose(broker.ErrLost)
	}
	return nil
}

// giveBackAndClose does the work of Close. It returns an error only if it had deliveries to give
// back, and a server that seems connected has not answered.
func (s *Source) giveBackAndClose(ctx context.Context) error {
	// This ends s.ctx, waits for a running Receive, and keeps s.receiving locked for ever.
	isFirstCall := s.receiving.Close()
	if !isFirstCall {
		return nil
	}

	// Messages that are on their way become deliveries, so that they are given back too. If the
	// server doesn't answer here, the later steps don't wait for it again.
	s.pull.unsubscribe()
	var flushErr error
	if s.nc.IsConnected() {
		flushErr = s.flush(ctx)
		if flushErr == nil {
			_ = s.readArrived() // only a status for an open request is an error
		}
	}

	// Removing the listener closes s.status, which ends watchConnection.
	s.nc.RemoveStatusListener(s.status)
	s.goroutines.Wait()
	if s.ownsConn {
		defer s.nc.Close()
	}

	// Lose returns false for a delivery that another call is settling or extending just now. If
	// a message is not given back, the server delivers it again after AckWait.
	unsettled := s.unsettledDeliveries()
	for _, d := range unsettled {
		if d.Lose(broker.ErrLost) {
			_ = d.msg.Nak()
		}
	}

	// Only a source with SourceConfig.SingleActive can have a pin.
	if flushErr == nil && s.nc.IsConnected() {
		s.handOver(ctx)
	}
	s.losePin()

	if len(unsettled) == 0 {
		return nil
	}

	// The server doesn't answer a Nak. Only a flush shows that it has read them.
	if flushErr == nil && s.nc.IsConnected() {
		flushErr = s.flush(ctx)
	}
	if !s.nc.IsConnected() {
		return nil // the server delivers them again after AckWait
	}
	return problem(s.js, flushErr, "giving back %d deliveries", len(unsettled))
}

// flush waits until the server has read everything that was sent before the call.
// Everything that the server sent before that has then arrived.
func (s *Source) flush(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return s.nc.FlushWithContext(ctx)
}

// closeInTime calls finish, and reports whether it has returned in time. If not, finish goes on in
// the background. Nothing can interrupt it: while the client library connects or writes to a
// silent server, each of its calls waits for a lock.
func closeInTime(ctx context.Context, finish func()) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		finish()
	}()

	select {
	case <-done:
		return true
	case <-ctx.Done():
	}

	select {
	case <-done:
		return true
	case <-time.After(closeGrace):
		return false
	}
}
