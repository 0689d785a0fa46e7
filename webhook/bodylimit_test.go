package webhook

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// When many large bodies arrive at once, the last ones are refused, so that they
// don't use up the memory. Their senders repeat them.
func TestLimitOfAllBodiesTogether(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		config Config
		room   int64
	}{
		{Config{Format: GitHub}, 256 << 20}, {Config{Format: GitHub, MaxRequests: 1}, 75 << 20},
		{Config{}, 64 << 20}, {Config{MaxRequests: 4}, 64 << 20}, {Config{MaxRequests: 1024}, 256 << 20}, {Config{MaxBody: 10 << 20}, 0},
	} {
		test.config.Topic, test.config.Unsigned = "t", "a test"
		s, err := New(test.config)
		if err != nil || s.bodies.Max != test.room {
			t.Errorf("%+v: all bodies together may have %d bytes, want %d (%v)", test.config, s.bodies.Max, test.room, err)
		}
	}

	s, err := New(Config{Topic: "t", Format: GitHub, Unsigned: "a test", QueueWait: time.Minute, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	s.bodies.Max = 10
	post := func(body string) int {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body)))
		return w.Code
	}
	first := make(chan int, 1)
	go func() { first <- post("123456") }()
	ds, err := s.Receive(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	if got := post("12345"); got != http.StatusServiceUnavailable {
		t.Errorf("a body beyond the limit is answered %d, want 503", got)
	}
	if err := ds[0].Ack(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := <-first; got != http.StatusNoContent {
		t.Errorf("the first body is answered %d, want 204", got)
	}
	if used := s.bodies.Used(); used != 0 {
		t.Errorf("%d bytes are still counted after the last request", used)
	}
}
