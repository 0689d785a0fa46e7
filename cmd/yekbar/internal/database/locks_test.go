package database

import (
	"errors"
	"net"
	"testing"
	"time"
)

// Closing the watch doesn't wait for a server that accepts connections but never
// answers.
func TestCloseDoesNotWaitForASilentServer(t *testing.T) {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	asked, release := make(chan struct{}), make(chan struct{})
	silent := make(chan error, 1)
	go func() {
		c, err := l.Accept()
		close(asked)
		<-release
		if err == nil {
			err = c.Close()
		}
		silent <- errors.Join(err, l.Close())
	}()
	d, err := Parse("mysql://ada@" + l.Addr().String() + "/shop")
	if err != nil {
		t.Fatal(err)
	}
	w := d.WatchLocks(t.Context(), time.Minute, func(string) {})
	<-asked
	failure := errors.New("the command's own error")
	if err := w.Close(failure); !errors.Is(err, failure) {
		t.Error(err)
	}
	select {
	case <-w.ended:
		t.Error("Close waited until the watch had given up its question")
	default:
	}
	close(release)
	if err := <-silent; err != nil {
		t.Error(err)
	}
	<-w.ended
}
