package httpkey_test

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/httpkey"
)

func TestACallerMustStandForOneClient(t *testing.T) {
	t.Parallel()
	const token = "eyJhbGciOiJub25lIn0.e30.c2ln"
	always := func(caller string) func(*http.Request) string { return func(*http.Request) string { return caller } }
	host := func(r *http.Request) string {
		host, _, _ := net.SplitHostPort(r.RemoteAddr)
		return host
	}

	for name, c := range map[string]struct {
		caller  func(*http.Request) string
		refusal string
	}{
		"nil":                {func(r *http.Request) string { return fmt.Sprint(r.Context().Value("user")) }, "a value that is nil"},
		"nil as a string":    {func(r *http.Request) string { return fmt.Sprintf("%s", r.Context().Value("user")) }, "a value that is nil"},
		"a token":            {always(token), "JSON Web Token"},
		"a header":           {always("Bearer " + token), "JSON Web Token"},
		"a connection":       {func(r *http.Request) string { return r.RemoteAddr }, "address and port"},
		"an address":         {host, ""},
		"a device at a port": {always("192.0.2.7:502"), ""},
		"a name with dots":   {always("ann.lee@example.com"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t, httpkey.Config{Caller: c.caller})
			got, log := s.order("k", "tea"), s.log.String()
			if c.refusal == "" {
				s.wantStatus(got, http.StatusCreated)
				return
			}

			s.wantStatus(got, http.StatusInternalServerError)
			s.wantCalls(0)
			if !strings.Contains(log, c.refusal) || strings.Contains(log, token) {
				t.Errorf("the log has %q; want %q, and no token", log, c.refusal)
			}
		})
	}
}
