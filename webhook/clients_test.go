package webhook_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/webhook"
)

func write(t testing.TB, c net.Conn, text string) {
	t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
}

// lines returns headers as they are sent over the connection.
func lines(h http.Header) string {
	var b strings.Builder
	for name, vs := range h {
		for _, v := range vs {
			b.WriteString(name + ": " + v + "\r\n")
		}
	}
	return b.String()
}

// Slow clients keep their slot only for ReadTimeout.
func TestSlowClientsReleaseTheirSlot(t *testing.T) {
	t.Parallel()
	s := openSite(t, webhook.Config{Secrets: []string{secret}, MaxRequests: 2, ReadTimeout: 5 * time.Second})
	s.settleAll(t, acknowledge)
	wantStatus := func(answers *bufio.Reader, want int) {
		t.Helper()
		resp, err := http.ReadResponse(answers, nil)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Fatalf("a slow client is answered %d, want %d", resp.StatusCode, want)
		}
	}
	slow := make([]*bufio.Reader, 2)
	for i := range slow {
		c, err := net.Dial("tcp", s.server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		if err := c.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
			t.Fatal(err)
		}
		h := standardHeaders("m", "xx", time.Now())
		write(t, c, "POST / HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 2\r\n"+lines(h)+"\r\n")
		// 100 Continue shows that this client has its slot. Until then, another request
		// could take it.
		slow[i] = bufio.NewReader(c)
		wantStatus(slow[i], http.StatusContinue)
		write(t, c, "x")
	}
	full := false
	for end := time.Now().Add(30 * time.Second); ; {
		a := <-s.postAsync(t, standardHeaders("n", "y", time.Now()), "y")
		full = full || a.status == http.StatusServiceUnavailable
		if full && a.status == http.StatusNoContent {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("the source was full: %v; another request is answered %d, want 204", full, a.status)
		}
	}
	for _, answers := range slow {
		wantStatus(answers, http.StatusRequestTimeout)
	}
}

// A client that expects 100 Continue doesn't send the body if the headers are
// refused.
func TestExpectContinue(t *testing.T) {
	t.Parallel()
	s := openSite(t, webhook.Config{Secrets: []string{secret}, MaxBody: 10})
	s.settleAll(t, acknowledge)
	ask := func(headers string) (first string, c net.Conn) {
		c, err := net.Dial("tcp", s.server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		if err := c.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
			t.Fatal(err)
		}
		write(t, c, "POST / HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\n"+headers+"\r\n")
		line, err := bufio.NewReader(c).ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		return line, c
	}
	if line, _ := ask("Content-Length: 11\r\n"); !strings.Contains(line, " 413 ") {
		t.Errorf("a body that is too large is answered %q", line)
	}
	if line, _ := ask("Content-Length: 1\r\n"); !strings.Contains(line, " 401 ") {
		t.Errorf("a request without a signature is answered %q", line)
	}
	line, c := ask("Content-Length: 1\r\n" + lines(standardHeaders("m", "x", time.Now())))
	if !strings.Contains(line, " 100 ") {
		t.Fatalf("a valid request is answered %q", line)
	}
	write(t, c, "x")
	text := bufio.NewReader(c)
	for {
		line, err := text.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasPrefix(line, "HTTP/1.1 ") {
			if !strings.Contains(line, " 204 ") {
				t.Errorf("the answer is %q", line)
			}
			return
		}
	}
}
