package mqttbroker

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/eclipse/paho.golang/paho"
)

// This file handles a server that stops answering without closing the connection.

const (
	// Unless Connection.KeepAlive is set, the server is told defaultKeepAlive, and gets a ping after
	// defaultPing. It takes up to two such intervals to notice that it is gone.
	defaultKeepAlive = 30 * time.Second
	defaultPing      = 10 * time.Second
	// lateConnect is for how long a CONNECT packet that got no answer may still reach the server.
	lateConnect = 2 * time.Minute
)

// A pinger ends a connection on which the server is silent.
type pinger struct {
	*paho.DefaultPinger
	interval time.Duration
}

// Run keeps to its interval, even if the server needs fewer pings or none.
func (p pinger) Run(ctx context.Context, conn net.Conn, granted uint16) error {
	interval := uint16(p.interval / time.Second) //nolint:gosec // validated
	if granted > 0 {
		interval = min(interval, granted)
	}

	if l, ok := conn.(*link); ok {
		var watcher sync.WaitGroup
		defer watcher.Wait()
		running, stop := context.WithCancel(ctx)
		defer stop()
		watcher.Go(func() { p.watchSending(running, l, time.Duration(interval)*time.Second/4) })
	}
	return p.DefaultPinger.Run(ctx, conn, interval)
}

// watchSending takes large messages that are on their way for the answer to a ping. The ping itself
// waits behind them.
func (p pinger) watchSending(ctx context.Context, l *link, every time.Duration) {
	tick := time.NewTicker(every)
	defer tick.Stop()

	for {
		select {
		case <-tick.C:
			if time.Since(l.wire.LastSent(int(l.unconfirmedBytes.Load()))) < every/2 {
				p.PingResp()
			}
		case <-ctx.Done():
			return
		}
	}
}

// noteConnectError remembers a CONNECT packet that got no answer. If it arrives late, it takes the
// session from our next connection, just as another client would.
func (s *watchedSession) noteConnectError(err error) {
	dialFailed := errors.As(err, new(*net.OpError))
	if errors.Is(err, context.DeadlineExceeded) && !dialFailed {
		s.unansweredAt.Store(new(time.Now()))
	}
}

// expectsLateConnect reports whether a takeover may be the client's own doing.
func (s *watchedSession) expectsLateConnect() bool {
	at := s.unansweredAt.Load()
	return at != nil && time.Since(*at) < lateConnect
}

// cutAfter closes the network connection shortly after ctx has ended. Nothing else ends a write
// into a full buffer.
func (s *watchedSession) cutAfter(ctx context.Context) (stop func() bool) {
	return context.AfterFunc(ctx, func() {
		c := s.socket.Load()
		if c == nil {
			return
		}
		select {
		case <-c.ended:
		case <-time.After(disconnectTimeout):
			c.Close()
		}
	})
}
