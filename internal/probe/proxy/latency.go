package proxy

import (
	"bytes"
	"net"
	"sync"
	"time"
)

// SetLatency adds d to each round trip of the connections that are opened afterwards, as if
// the server were across a network. It doesn't limit throughput: what a client sends without
// waiting for a reply is on its way at the same time. On Linux the delay is accurate to about
// 0.1 ms. On other systems it can be 1 ms longer.
func (p *Proxy) SetLatency(d time.Duration) { p.latency.Store(int64(d)) }

// distant returns server behind the proxy's latency.
func (p *Proxy) distant(server net.Conn) (net.Conn, error) {
	latency := time.Duration(p.latency.Load())
	if latency <= 0 {
		return server, nil
	}
	clock, err := newAlarm()
	if err != nil {
		return nil, err
	}
	line := newDelayLine(server, latency)
	p.wait.Go(func() {
		defer clock.close()
		line.deliver(clock.sleep)
	})
	return line, nil
}

// A delayLine is a connection whose writes arrive later. Reads are not delayed: one wait for
// the whole round trip costs half the processor time of two.
type delayLine struct {
	net.Conn
	latency time.Duration
	packets chan packet
	once    sync.Once
	closed  chan struct{}
}

type packet struct {
	due  time.Time
	data []byte
}

// mostPackets is how many writes can be on their way. A further one waits.
const mostPackets = 1024

func newDelayLine(c net.Conn, latency time.Duration) *delayLine {
	return &delayLine{Conn: c, latency: latency, packets: make(chan packet, mostPackets), closed: make(chan struct{})}
}

func (l *delayLine) Write(b []byte) (int, error) {
	select {
	case l.packets <- packet{time.Now().Add(l.latency), bytes.Clone(b)}:
		return len(b), nil
	case <-l.closed:
		return 0, net.ErrClosed
	}
}

// Close closes the connection after the earlier writes have arrived. A server that doesn't
// read them gets one second.
func (l *delayLine) Close() error {
	l.once.Do(func() {
		_ = l.SetWriteDeadline(time.Now().Add(l.latency + time.Second)) // fails only if the connection has ended
		close(l.closed)
	})
	return nil
}

// deliver passes each write on when it is due. It returns when the connection is closed.
func (l *delayLine) deliver(sleep func(time.Duration)) {
	defer l.Conn.Close()
	for {
		var next packet
		select {
		case next = <-l.packets:
		case <-l.closed:
			if len(l.packets) == 0 {
				return
			}
			next = <-l.packets
		}
		if left := time.Until(next.due); left > 0 {
			sleep(left)
		}
		// After an error the reader still gets the server's last words, and then ends the link.
		_, _ = l.Conn.Write(next.data)
	}
}
