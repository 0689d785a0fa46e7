package adapter_test

import (
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/broker/adapter"
)

func TestADeadlineMovesWithTheBytes(t *testing.T) {
	const (
		patience = 5 * time.Second
		step     = 100_000 // bytes a second
		large    = 25 * step
	)
	for name, c := range map[string]struct {
		request, answer int
		stopsAfter      int // bytes of the answer; 0: the server doesn't stop
		want            time.Duration
		fails           bool
	}{
		"a large request":      {request: large, answer: 1, want: 26 * time.Second},
		"a large answer":       {request: 1, answer: large, want: 26 * time.Second},
		"an answer that stops": {request: 1, answer: large, stopsAfter: 10 * step, want: 11*time.Second + patience, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, server := net.Pipe()
				defer client.Close()
				go func() {
					for left := c.request; left > 0; left -= step {
						_, _ = io.CopyN(io.Discard, server, int64(min(left, step)))
						<-time.After(time.Second)
					}
					for sent := 0; sent < c.answer && (c.stopsAfter == 0 || sent < c.stopsAfter); sent += step {
						<-time.After(time.Second)
						_, _ = server.Write(make([]byte, min(c.answer, step)))
					}
				}()

				conn := adapter.NewConn(client)
				began := time.Now()
				err := conn.SetDeadline(began.Add(patience))
				_, writeErr := conn.Write(make([]byte, c.request))
				_, readErr := io.ReadFull(conn, make([]byte, c.answer))
				err = errors.Join(err, writeErr, readErr)
				if took := time.Since(began); (err != nil) != c.fails || took != c.want || conn.HungUp() {
					t.Errorf("it ended after %v with %v, want %v", took, err, c.want)
				}
			})
		})
	}
}

func TestASmallRequestKeepsItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		defer client.Close()
		go func() { _, _ = io.Copy(io.Discard, server) }()

		conn := adapter.NewConn(client)
		began := time.Now()
		err := conn.SetDeadline(began.Add(time.Second))
		_, writeErr := conn.Write(make([]byte, 1000))
		_, readErr := conn.Read(make([]byte, 1))
		if errors.Join(err, writeErr) != nil || !errors.Is(readErr, os.ErrDeadlineExceeded) || time.Since(began) != time.Second {
			t.Errorf("after %v: %v", time.Since(began), errors.Join(err, writeErr, readErr))
		}
	})
}

// By its size alone, this write would be allowed more than an hour.
func TestALargeRequestThatIsStuckFails(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux is asked whether bytes move")
	}
	if testing.Short() {
		t.Skip("a long test: a slow reader gets half a minute")
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	socket, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	defer time.AfterFunc(3*time.Minute, func() { socket.Close() }).Stop()

	conn := adapter.NewConn(socket)
	if err := conn.SetWriteDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Write(make([]byte, 64<<20)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the write ended with %v, want a timeout", err)
	}
}
