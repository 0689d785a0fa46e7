package sqlstore

import (
	"database/sql"
	"errors"
	"runtime"
	"sync"
	"testing"

	"github.com/yekbar-go/yekbar/internal/sql/sqlconn"
)

// (*sql.Conn).Raw can panic while another goroutine closes the connection.
// sqlconn.WithDriver returns an error instead.
func TestWithDriverConnWhileItCloses(t *testing.T) {
	// The two goroutines must really run at the same time, also with -cpu 1.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	db := sql.OpenDB(&fake{})
	defer db.Close()
	for range 10_000 {
		c, err := db.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var group sync.WaitGroup
		using := make(chan struct{})
		group.Go(func() {
			close(using)
			for {
				if err := sqlconn.WithDriver(c, func(any) error { return nil }); err != nil {
					if !errors.Is(err, sql.ErrConnDone) {
						t.Error(err)
					}
					return
				}
			}
		})
		<-using
		if err := c.Close(); err != nil {
			t.Error(err)
		}
		group.Wait()
	}
}

// sqlconn.WithDriver doesn't hide a panic of its function.
func TestWithDriverConnPassesPanics(t *testing.T) {
	db := sql.OpenDB(&fake{})
	defer db.Close()
	c, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if v := recover(); v != "mine" {
			t.Errorf("recovered %v", v)
		}
	}()
	_ = sqlconn.WithDriver(c, func(any) error { panic("mine") })
}
