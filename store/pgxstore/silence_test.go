package pgxstore

import (
	"testing"
	"time"
)

func TestOwnTimeLimitsWin(t *testing.T) {
	t.Setenv("PGCONNECT_TIMEOUT", "")
	for options, want := range map[string][2]time.Duration{
		"": {30 * time.Second, 15 * time.Second},
		"?connect_timeout=120&pool_ping_timeout=1m": {2 * time.Minute, time.Minute},
	} {
		pool, err := Open(t.Context(), "postgres://127.0.0.1/shop"+options) // it connects only when it is used
		if err != nil {
			t.Fatal(err)
		}
		c := pool.Config()
		pool.Close()

		if got := [2]time.Duration{c.ConnConfig.ConnectTimeout, c.PingTimeout}; got != want {
			t.Errorf("%q: the limits for connecting and for a ping are %v, want %v", options, got, want)
		}
	}
}
