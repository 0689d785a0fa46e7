package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// A slowPing is a connector and its connection. Like pgx, it pings before a connection is used
// again, which takes a second here.
type slowPing struct{ driver.Conn }

func (p slowPing) Connect(context.Context) (driver.Conn, error) { return p, nil }
func (p slowPing) Open(string) (driver.Conn, error)             { return p, nil }
func (p slowPing) Driver() driver.Driver                        { return p }
func (slowPing) Close() error                                   { return nil }

func (slowPing) ResetSession(context.Context) error {
	<-time.After(time.Second)
	return nil
}

// Otherwise a handler that times out during the ping seems to have waited for a second connection.
func TestTheStoresWaitIsItsOwnDuringAPing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := sql.OpenDB(Guard(slowPing{}))
		defer db.Close()
		db.SetMaxOpenConns(1)
		s := &New(db, PostgreSQL, Config{}).backend

		first := must.Get(s.connect(t.Context()))
		second := make(chan *sql.Conn)
		go func() { second <- must.Get(s.connect(t.Context())) }()
		<-time.After(time.Minute)
		giveBack(first)

		synctest.Wait()
		if got := s.othersWaited(); got != 0 {
			t.Errorf("during the ping, others have waited for %v, want 0", got)
		}
		giveBack(<-second)
		if got := s.othersWaited(); got.Abs() > time.Second {
			t.Errorf("after the ping, others have waited for %v, want 0 give or take the ping", got)
		}
	})
}
