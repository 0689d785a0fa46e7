package main

import (
	"bufio"
	"html"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/console"
)

// A server is the program while it serves a console.
type server struct {
	t      *testing.T
	cmd    *exec.Cmd
	keys   io.Writer
	output *bufio.Scanner // both streams
}

func startServer(t *testing.T, args ...string) *server {
	t.Helper()
	c := command(t, args...)
	keys, _ := c.StdinPipe() // they fail only if the stream is set
	output, _ := c.StdoutPipe()
	c.Stderr = c.Stdout
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	s := &server{t, c, keys, bufio.NewScanner(output)}
	t.Cleanup(func() {
		if err := c.Process.Signal(os.Interrupt); err != nil {
			t.Error(err)
		}
		for s.output.Scan() {
			t.Log(s.output.Text())
		}
		if err := c.Wait(); err != nil {
			t.Errorf("after Ctrl-C: %v", err)
		}
	})
	return s
}

// says returns the next match of a pattern in the output. callContext ends the wait.
func (s *server) says(pattern string) string {
	s.t.Helper()
	for s.output.Scan() {
		s.t.Log(s.output.Text())
		if found := regexp.MustCompile(pattern).FindString(s.output.Text()); found != "" {
			return found
		}
	}
	s.t.Fatalf("the output has ended without %q", pattern)
	return ""
}

const linkPattern = `^http://127\.0\.0\.1:\d+/sign-in\?token=\w+$`

// A visitor is a browser without scripts.
type visitor struct {
	t      *testing.T
	client *http.Client
	header http.Header // of each request
	at     *url.URL
	page   string
}

func newVisitor(t *testing.T) *visitor {
	jar, _ := cookiejar.New(nil) // it never fails
	return &visitor{t: t, client: &http.Client{Jar: jar, Timeout: 5 * time.Minute}, header: http.Header{}, at: &url.URL{}}
}

// send gets an address, or with a form posts to it. The answer must have the status and the text.
func (v *visitor) send(address string, form url.Values, status int, text string) {
	v.t.Helper()
	to, err := v.at.Parse(address)
	if err != nil {
		v.t.Fatal(err)
	}
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}
	r, _ := http.NewRequestWithContext(v.t.Context(), method, to.String(), strings.NewReader(form.Encode())) // the URL was parsed
	r.Header, r.Host = v.header.Clone(), v.header.Get("Host")
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := v.client.Do(r)
	if err != nil {
		v.t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	v.at, v.page = response.Request.URL, string(body)
	if err != nil || response.StatusCode != status || !strings.Contains(html.UnescapeString(v.page), text) {
		v.t.Fatalf("%s %s: %s, error %v; want %d and %q in\n%s", method, to, response.Status, err, status, text, body)
	}
}

func (v *visitor) get(address string, status int, text string) {
	v.t.Helper()
	v.send(address, nil, status, text)
}

// find returns the first group of a pattern in the page.
func (v *visitor) find(pattern string) string {
	v.t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(v.page)
	if found == nil {
		v.t.Fatalf("no %s in\n%s", pattern, v.page)
	}
	return html.UnescapeString(found[1])
}

func (v *visitor) signIn(link string) {
	v.t.Helper()
	v.get(link, http.StatusOK, "signed in")
	v.get(v.find(`url=([^"]+)`), http.StatusOK, "Overview")
}

// submit sends the form that contains a text, with its hidden fields and those given.
func (v *visitor) submit(containing string, fields url.Values) {
	v.t.Helper()
	for _, form := range regexp.MustCompile(`(?s)<form[^>]* action="([^"]*)".*?</form>`).FindAllStringSubmatch(v.page, -1) {
		if !strings.Contains(form[0], containing) {
			continue
		}
		for _, hidden := range regexp.MustCompile(`type="hidden" name="([^"]*)" value="([^"]*)"`).FindAllStringSubmatch(form[0], -1) {
			fields.Add(hidden[1], html.UnescapeString(hidden[2]))
		}
		v.send(html.UnescapeString(form[1]), fields, http.StatusOK, "")
		return
	}
	v.t.Fatalf("no form with %q in\n%s", containing, v.page)
}

func TestConsoleSignsInWithALink(t *testing.T) {
	s := newShop(t)
	server := startServer(t, "console", "--database", s.url, "--read-timeout", "1m", "--prefix", "yekbar_", "--by", "ada", "--name", "My shop")
	link := server.says(linkPattern)
	ada, other := newVisitor(t), newVisitor(t)
	other.header.Set("Host", "other.example")
	other.get(link, http.StatusMisdirectedRequest, "--host")
	ada.signIn(link)
	ada.get("./", http.StatusOK, "My shop")
	ada.get("checks?wait=yes", http.StatusOK, "the tables have version")
	ada.get("message?id=bell", http.StatusOK, "--prefix yekbar_")
	ada.submit(`value="replay"`, url.Values{"action": {"replay"}, "reason": {"repaired"}})
	s.want(0, "ada", "audit")
	if s.state("bell") != yekbar.StateParked {
		t.Errorf("the message is %s", s.state("bell"))
	}

	other.header.Set("Host", "localhost:9") // as through a tunnel
	other.get(ada.at.String(), http.StatusForbidden, "not signed in")
	other.get(link, http.StatusForbidden, "Press Enter")
	if _, err := io.WriteString(server.keys, "\n"); err != nil {
		t.Fatal(err)
	}
	other.signIn(server.says(linkPattern))
	ada.get("./", http.StatusOK, "Overview")
}

func TestConsoleBehindAProxy(t *testing.T) {
	s := newShop(t)
	server := startServer(t, "console", "--database", s.url, "--read-timeout", "1m", "--user-header", "X-User", "--trusted-proxy", "127.0.0.0/8", "--host", "console.example", "--read-only")
	v := newVisitor(t)
	v.get("http://"+server.says(`127\.0\.0\.1:\d+`)+"/", http.StatusForbidden, "--user-header")
	v.header.Set("X-User", "grace")
	v.header.Set("Host", "other.example")
	v.get("./", http.StatusMisdirectedRequest, "--host")
	v.header.Set("Host", "console.example")
	v.get("/yekbar/message?id=bell", http.StatusOK, "grace")
	if strings.Contains(v.page, `name="action"`) || strings.Contains(v.page, "85123A") {
		t.Errorf("the page has an action, or a whole error:\n%s", v.page)
	}
}

func TestConsoleRights(t *testing.T) {
	proxied := consoleCommand{UserHeader: "X-User", TrustedProxy: []string{"127.0.0.1"}}
	granted, readOnly := proxied, proxied
	granted.SeeData, granted.ActOnUnclear = []string{"*"}, []string{"ada", "grace"}
	readOnly.ReadOnly, readOnly.SeeData = true, []string{"ada"}
	for name, test := range map[string]struct {
		flags consoleCommand
		want  console.User
	}{
		"local":           {consoleCommand{By: "ada"}, console.User{Name: "ada", View: true, SeeData: true, Act: true, ActOnUnclear: true}},
		"local read-only": {consoleCommand{By: "ada", ReadOnly: true}, console.User{Name: "ada", View: true, SeeData: true}},
		"proxy":           {proxied, console.User{Name: "grace", View: true, Act: true}},
		"granted":         {granted, console.User{Name: "grace", View: true, SeeData: true, Act: true, ActOnUnclear: true}},
		"proxy read-only": {readOnly, console.User{Name: "grace", View: true}},
	} {
		proxy, err := test.flags.proxy()
		if err != nil {
			t.Fatal(name, err)
		}
		user, err := test.flags.user(proxy)
		if err != nil {
			t.Fatal(name, err)
		}
		if got, ok := user(&http.Request{RemoteAddr: "127.0.0.1:1", Header: http.Header{"X-User": {"grace"}}}); !ok || got != test.want {
			t.Errorf("%s: got %+v and %v, want %+v", name, got, ok, test.want)
		}
	}
}

// These are checked without running the command, so that a fault here can't open a port to others.
func TestConsoleListensElsewhereOnlyBehindAProxy(t *testing.T) {
	for listen, local := range map[string]bool{
		"127.0.0.1:80": true, "[::1]:0": true, "localhost:80": true,
		":80": false, "0.0.0.0:80": false, "[::]:80": false, "192.0.2.1:80": false, "shop.example:80": false,
	} {
		c := consoleCommand{Listen: listen}
		if _, err := c.address(); (err == nil) != local {
			t.Errorf("--listen %s: the error is %v", listen, err)
		}
		c.UserHeader, c.TrustedProxy = "X-User", []string{"192.0.2.5"}
		if _, err := c.address(); err != nil {
			t.Error(err)
		}
	}
}

func TestConsoleSaysWhyItDoesNotStart(t *testing.T) {
	s := newShop(t)
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for _, test := range []struct {
		args   string
		status int
		want   string
	}{
		{"--listen 8080", 2, "use HOST:PORT"},
		{"--user-header X-User", 2, "go together"},
		{"--user-header X:User --trusted-proxy 127.0.0.1", 2, "not the name of a header"},
		{"--user-header X-User --trusted-proxy proxy", 2, `"proxy" is not an address`},
		{"--user-header X-User --trusted-proxy 0.0.0.0/0", 2, "anybody could claim any name"},
		{"--see-data ada", 2, "require --user-header"},
		{"--read-only --act-on-unclear ada", 2, "exclude each other"},
		{"--host https://console.example", 2, "without a scheme"},
		{"--trace-url https://traces.example", 2, "yekbar: --trace-url must"},
		{"--listen " + taken.Addr().String(), 4, "address already in use; choose another address with --listen"},
		{"--prefix other_", 4, "run yekbar migrate"},
	} {
		if r := s.want(test.status, test.want, strings.Fields("console "+test.args)...); r.stdout != "" {
			t.Errorf("%s: standard output has %q", test.args, r.stdout)
		}
	}
	missing := filepath.Join(t.TempDir(), "none.db")
	if r := call(t, nil, "console", "--database", "sqlite:"+missing); r.status != 4 || !strings.Contains(r.stderr, "is the path right") {
		t.Error("a missing file is not reported")
	}
}
