package mqttbroker

import (
	"context"
	"net"
	"net/url"
	"time"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"

	"github.com/yekbar-go/yekbar/broker"
)

// This file limits how much a source takes from the server: in messages, and in bytes.

const (
	// defaultReceiveMaximum is large, because a worker parks up to half a window in one transaction.
	// That decides how fast a burst may be.
	defaultReceiveMaximum = 900

	// mostQueuedBytes is the size of the queue at which the source stops reading.
	mostQueuedBytes = 2 * broker.ReceiveBytes

	// excusePingEvery is shorter than any interval of pings.
	excusePingEvery = 250 * time.Millisecond
)

// Window implements broker.Windowed. Usually it is SourceConfig.ReceiveMaximum.
//
// A server may send fewer messages than that, and doesn't have to say so. But such servers tend to
// use the Receive Maximum that they announce for the other direction. So that number counts for as
// long as the connection has reached it, and has never passed it.
func (s *Source) Window() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.window()
}

// window is Window for a caller that holds s.mu.
func (s *Source) window() int {
	if s.conn != nil && s.serverMaximum > 0 && s.conn.mostUnacknowledged == s.serverMaximum {
		return s.serverMaximum
	}
	return int(s.config.ReceiveMaximum)
}

// noteServerMaximum remembers the server's own Receive Maximum. s.mu is held.
func (s *Source) noteServerMaximum(server *paho.ConnackProperties) {
	s.serverMaximum = 0
	if server != nil && server.ReceiveMaximum != nil {
		s.serverMaximum = int(min(*server.ReceiveMaximum, s.config.ReceiveMaximum))
	}
}

// queueIsFull reports whether further messages must stay with the server. s.mu is held.
func (s *Source) queueIsFull() bool { return s.queuedBytes >= mostQueuedBytes }

// dial makes a link that reads only while the queue has room.
func (s *Source) dial(ctx context.Context, config autopaho.ClientConfig, server *url.URL) (net.Conn, error) {
	conn, err := dial(ctx, config, server)
	if l, ok := conn.(*link); ok {
		l.beforeRead = func() { s.awaitRoom(l) }
	}
	return conn, err
}

// awaitRoom waits while the queue is full, until the link is closed. The client goes on sending
// pings. Their answers wait behind the messages, so their lack means nothing. If the server has
// ended the connection, as after a takeover, a ping or a PUBACK fails.
func (s *Source) awaitRoom(l *link) {
	for !l.closed.Load() {
		s.mu.Lock()
		full := s.queueIsFull()
		changed := s.changed
		s.mu.Unlock()
		if !full {
			return
		}

		l.onRead()
		select {
		case <-changed:
		case <-time.After(excusePingEvery):
		}
	}
}
