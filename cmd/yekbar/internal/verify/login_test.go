package verify

import (
	"context"
	"errors"
	"testing"
)

// The worker is any program, which doesn't know Yekbar's options.
func TestTheWorkerGetsThePasswordOfAnOption(t *testing.T) {
	t.Setenv("SHOP_PASSWORD", "s3cr3t")
	t.Setenv("PGPASSWORD", "0th3r")
	for raw, want := range map[string]string{
		"mysql://ada@127.0.0.1/shop?password_env=SHOP_PASSWORD": "mysql://ada:s3cr3t@127.0.0.1:3306/trial",
		"postgres://127.0.0.1/shop?user=ada&password=s3cr3t":    "postgres://ada:s3cr3t@127.0.0.1:5432/trial?sslmode=disable",
		// The worker inherits PGPASSWORD. In a URL it could get into the worker's arguments.
		"postgres://ada@127.0.0.1/shop": "postgres://ada@127.0.0.1:5432/trial?sslmode=disable",
	} {
		s, err := parseServer(raw)
		if err != nil {
			t.Fatal(err)
		}
		if got := (&scratch{server: s, name: "trial"}).workerURL(); got != want {
			t.Errorf("%s: the worker gets %s, want %s", raw, got, want)
		}
	}
}

// The order of the options and their escapes decide whether a URL is accepted.
func TestATrialKeepsTheOptionsAsWritten(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for _, query := range []string{"", "?wsrep_sync_wait=1&password=s3cr3t", "?password=s3%20cr3t"} {
		s, err := parseServer("mysql://ada@127.0.0.1/shop" + query)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.create(ended, "trial"); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: got %v, want the URL to be accepted", query, err)
		}
	}
}
