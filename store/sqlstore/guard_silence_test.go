package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// A slowLogin is a driver that ignores contexts, and refuses a login after 100 s.
type slowLogin struct{}

var errLogin = errors.New("the server has answered")

func (slowLogin) Open(string) (driver.Conn, error) {
	<-time.After(100 * time.Second)
	return nil, errLogin
}

var registerSlowLogin = sync.OnceFunc(func() { sql.Register("slow login", slowLogin{}) })

func TestOwnConnectTimeoutWins(t *testing.T) {
	registerSlowLogin()
	t.Setenv("PGCONNECT_TIMEOUT", "")

	for dsn, want := range map[string]error{
		"postgres://db/shop":                       context.DeadlineExceeded,
		"postgres://db/shop?statement_timeout=900": context.DeadlineExceeded,
		"shop@tcp(db)/shop?timeout=5s":             context.DeadlineExceeded, // the driver's limit doesn't cover the login
		"postgres://db/shop?connect_timeout=120":   errLogin,
		"host=db connect_timeout = '120'":          errLogin,
		"shop@tcp(db)/shop?tls=true&timeout=2m":    errLogin,
	} {
		synctest.Test(t, func(t *testing.T) {
			db := must.Get(Open("slow login", dsn))
			defer db.Close()
			if err := db.PingContext(t.Context()); !errors.Is(err, want) {
				t.Errorf("%s: error %v, want %v", dsn, err, want)
			}
			<-time.After(time.Hour) // the driver's call ends
		})
	}
}

// The guard can't read the time limit of a connector, so it must not set a shorter one.
func TestAConnectorKeepsItsOwnTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := sql.OpenDB(Guard(dsnConnector{slowLogin{}, ""}))
		defer db.Close()

		if err := db.PingContext(t.Context()); !errors.Is(err, errLogin) {
			t.Errorf("error %v, want %v", err, errLogin)
		}
	})
}
