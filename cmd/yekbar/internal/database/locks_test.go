package database

import (
	"context"
	"database/sql/driver"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/store/sqlstore"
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

// A lostConn is a connection that the server has closed. It is its own connector.
type lostConn struct {
	driver.Conn
	driver.Connector
}

func (c lostConn) Connect(context.Context) (driver.Conn, error) { return c, nil }
func (lostConn) Close() error                                   { return net.ErrClosed }

// A command that has succeeded must not fail because the watch has lost its connection.
func TestCloseIgnoresALostConnection(t *testing.T) {
	d := &Database{Dialect: sqlstore.MariaDB, connector: lostConn{}}
	ended, cancel := context.WithCancel(t.Context())
	cancel() // so the watch asks nothing
	w := d.WatchLocks(ended, time.Minute, func(string) {})
	if err := errors.Join(w.db.PingContext(t.Context()), w.Close(nil)); err != nil {
		t.Error(err)
	}
}
