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
	if closeInTime(ctx, func() { err = s.giveBackAndClose(ctx) }) {
		return err
	}

	for _, d := range s.unsettledDeliveries() {
		d.Lose(broker.ErrLost)
	}
	return nil
}

func (s *Source) giveBackAndClose(ctx context.Context) error {
	if !s.receiving.Close() {
		return nil
	}
	s.pull.unsubscribe()
	var err error
	if s.nc.IsConnected() {
		err = s.flush(ctx)
		if err == nil {
			_ = s.readArrived() // messages that were on their way are given back below
		}
	}
	s.nc.RemoveStatusListener(s.status) // this also closes the channel
	s.goroutines.Wait()
	if s.ownsConn {
		defer s.nc.Close()
	}

	unsettled := s.unsettledDeliveries()
	for _, d := range unsettled {
		if d.Lose(broker.ErrLost) {
			// If this fails, the server delivers the message again after AckWait.
			_ = d.msg.Nak()
		}
	}
	if err == nil && s.nc.IsConnected() {
		s.handOver(ctx)
	}
	s.losePin()
	if err == nil && len(unsettled) > 0 && s.nc.IsConnected() {
		err = s.flush(ctx)
	}
	if len(unsettled) == 0 || !s.nc.IsConnected() {
		return nil // the server delivers them again after AckWait
	}
	return problem(s.js, err, "giving back %d deliveries", len(unsettled))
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
