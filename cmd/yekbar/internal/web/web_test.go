package web

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// pages stands for the console.
var pages = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "the pages") })

// request returns a request from this machine. header has names and values in turn.
func request(method, target string, header ...string) *http.Request {
	r := httptest.NewRequest(method, "http://127.0.0.1:8080"+target, nil)
	r.RemoteAddr = "127.0.0.1:50000"
	for i := 0; i < len(header); i += 2 {
		r.Header.Add(header[i], header[i+1])
	}
	return r
}

func want(t *testing.T, h http.Handler, r *http.Request, status int, text string) *httptest.ResponseRecorder {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		t.Fatalf("%s %s%s from %s with %v: status %d, want %d and %q in\n%s", r.Method, r.Host, r.URL.Path, r.RemoteAddr, r.Header, w.Code, status, text, w.Body)
	}
	return w
}

func TestALinkSignsOneBrowserIn(t *testing.T) {
	l := NewLinks(pages)
	want(t, l, request("GET", signInPath), 403, "Press Enter") // no token is not the empty token
	replaced, link := l.New(), l.New()
	want(t, l, request("GET", replaced), 403, "a newer link")
	want(t, l, request("HEAD", link), 403, "preview")
	want(t, l, request("GET", link, "Sec-Purpose", "prefetch;prerender"), 403, "preview")

	w := want(t, l, request("GET", link), 200, `content="0; url=`+l.path+`"`)
	c := w.Result().Cookies()[0]
	if !c.HttpOnly || c.SameSite != http.SameSiteStrictMode || c.Path != l.path || c.Path == NewLinks(pages).path || strings.Contains(link, strings.Trim(c.Path, "/")) {
		t.Errorf("the link %s sets the cookie %s", link, c)
	}
	if got := w.Header().Get("Cache-Control"); got != "no-store" {
		t.Errorf("Cache-Control is %q", got)
	}
	if used := want(t, l, request("GET", link), 403, "It was used"); strings.Contains(used.Body.String(), l.path) || len(used.Result().Cookies()) > 0 {
		t.Error("a used link tells the path or sets a cookie")
	}

	cookie := c.Name + "=" + c.Value
	l.New()
	want(t, l, request("GET", c.Path+"failures", "Cookie", cookie), 200, "the pages")
	want(t, l, request("GET", c.Path, "Cookie", c.Name+"=other; "+cookie), 200, "the pages")
	want(t, l, request("GET", "/", "Cookie", cookie), 403, "not signed in")
	want(t, l, request("GET", c.Path), 403, "not signed in")
	want(t, l, request("POST", c.Path, "Cookie", c.Name+"=other"), 403, "not signed in")
	want(t, l, request("GET", c.Path, "Sec-Fetch-Site", "cross-site"), 403, `<a href=""`)
}

func TestALinkWorksOnceAmongManyRequests(t *testing.T) {
	l := NewLinks(pages)
	link := l.New()
	var all sync.WaitGroup
	var signedIn atomic.Int32
	for range 50 {
		all.Go(func() {
			w := httptest.NewRecorder()
			l.ServeHTTP(w, request("GET", link))
			signedIn.Add(int32(len(w.Result().Cookies())))
		})
	}
	all.Wait()
	if signedIn.Load() != 1 {
		t.Errorf("%d requests got a cookie", signedIn.Load())
	}
}

func TestOtherHostsAreRefused(t *testing.T) {
	h := OnlyHosts([]string{"console.shop.example"}, pages)
	for host, status := range map[string]int{
		"127.0.0.1:8080": 200, "127.0.0.1:9999": 200, "LocalHost:1": 200, "localhost": 200, "[::1]:8080": 200, "Console.shop.example:443": 200,
		"other.example:8080": 421, "127.0.0.1.other.example": 421, "localhost.other.example": 421, "0.0.0.0:8080": 421, "": 421,
	} {
		r := request("GET", "/")
		r.Host = host
		want(t, h, r, status, "")
	}
	r := request("GET", "/")
	r.Host, r.RemoteAddr = "other.example", "192.0.2.1:50000" // a proxy on another machine
	want(t, h, r, 200, "the pages")
}

func TestOnlyTheProxyNamesAUser(t *testing.T) {
	p, err := ParseProxy("X-User", []string{"192.0.2.5", "198.51.100.0/24", "2001:db8::/32"})
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		from       string
		header     []string
		user, page string
	}{
		{"192.0.2.5:1", []string{"X-User", "ada"}, "ada", "the pages"},
		{"[::ffff:198.51.100.9]:1", []string{"x-user", "ada"}, "ada", "the pages"},
		{"[2001:db8::1]:1", []string{"X-User", "ada"}, "ada", "the pages"},
		{"192.0.2.6:1", []string{"X-User", "ada", "X-Forwarded-For", "192.0.2.5"}, "", "192.0.2.6, which is not in --trusted-proxy"},
		{"127.0.0.1:1", []string{"X-User", "ada"}, "", "--trusted-proxy"},
		{"192.0.2.5:1", nil, "", "--user-header"},
		{"192.0.2.5:1", []string{"X-User", " "}, "", "--user-header"},
		{"192.0.2.5:1", []string{"X-User", "ada", "X-User", "bob"}, "", "--user-header"},
	} {
		r := request("GET", "/", test.header...)
		r.RemoteAddr = test.from
		status := 200
		if test.user == "" {
			status = 403
		}
		want(t, p.Guard(pages), r, status, test.page)
		if p.User(r) != test.user {
			t.Errorf("from %s with %q: the user is %q, want %q", test.from, test.header, p.User(r), test.user)
		}
	}
}

func TestServeLetsARequestFinish(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	unused, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer unused.Close()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() {
		ended <- Serve(ctx, l, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			stop()
			_, _ = io.ReadAll(unused) // returns when the server is stopping
			if r.Context().Err() != nil {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}), slog.Default())
	}()
	if response, err := (&http.Client{Timeout: 2 * grace}).Get("http://" + l.Addr().String()); err != nil || response.StatusCode != http.StatusOK {
		t.Error(response, err)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
