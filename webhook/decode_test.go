package webhook

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

// For any body, decode returns a message or an error, keeps all bytes, and invents
// no ID.
func FuzzDecode(f *testing.F) {
	for _, body := range []string{`{"id":"evt_1","type":"t","created":1614265330}`, `[{"specversion":"1.0","id":"a","source":"/s","type":"t"}]`, `{"id":1}`, "payload=%7B%7D", "", `{"id":"a","id":"b"}`} {
		for format := range uint8(4) {
			f.Add(format, "application/json", body)
			f.Add(format, batchType, body)
			f.Add(format, "application/cloudevents+json", body)
			f.Add(format, "application/x-www-form-urlencoded", body)
		}
	}
	f.Fuzz(func(t *testing.T, format uint8, contentType, body string) {
		s, err := New(Config{Topic: "t", Format: Format(format % 4), Unsigned: "a test"})
		if err != nil {
			t.Fatal(err)
		}
		all, err := s.decode(&http.Request{Header: http.Header{"Content-Type": {contentType}}}, "t", []byte(body))
		if err != nil {
			return
		}
		for _, c := range all {
			if (c.Message == nil) == (c.Err == nil) {
				t.Fatalf("message %v, error %v", c.Message, c.Err)
			}
			if len(all) == 1 && !bytes.HasSuffix(c.Raw, []byte(body)) && contentType != batchType && s.config.Format != CloudEvents {
				t.Errorf("Raw is %q", c.Raw)
			}
			if c.Message != nil && c.Message.ID != "" && !bytes.Contains([]byte(body), []byte(`"`)) {
				t.Errorf("%q has the ID %q", body, c.Message.ID)
			}
			if c.Message != nil {
				if _, err := c.Message.Identity(); err == nil && messageKey(c.Message) == "" {
					t.Error("a message with an identity has no messageKey")
				}
			}
		}
	})
}

func TestABodyIsDecodedWithLittleMemory(t *testing.T) {
	var members strings.Builder
	for i := 0; members.Len() < 1<<20; i++ {
		fmt.Fprintf(&members, `"%x":0,`, i)
	}
	for _, test := range []struct {
		format            Format
		contentType, body string
	}{
		{Standard, "application/json", "{" + members.String() + `"type":"t"}`},
		{Stripe, "application/json", "{" + members.String() + `"id":"evt_1"}`},
		{CloudEvents, batchType, "[" + strings.Repeat("0,", 1<<19) + "0]"},
		{GitHub, "application/x-www-form-urlencoded", strings.Repeat("a&", 1<<19)},
	} {
		s, err := New(Config{Topic: "t", Format: test.format, Unsigned: "a test"})
		if err != nil {
			t.Fatal(err)
		}
		r, body := &http.Request{Header: http.Header{"Content-Type": {test.contentType}}}, []byte(test.body)
		used := testrun.Allocated(func() { _, _ = s.decode(r, "t", body) }) // it may refuse the body
		if n := used >> 20; n > 3 {
			t.Errorf("%v: a body of 1 MiB took %d MiB", test.format, n)
		}
	}
}

func TestTheLogCutsAndEscapesHeaders(t *testing.T) {
	var log strings.Builder
	s, err := New(Config{Topic: "t", Format: GitHub, Secrets: []string{"a secret"}, Logger: slog.New(slog.NewJSONHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequest(http.MethodPost, "/", nil)
	r.Header.Set(headerDelivery, "\u009b\u202e"+strings.Repeat("x", 60<<10))
	s.ServeHTTP(httptest.NewRecorder(), r)
	if got := log.String(); len(got) > 10<<10 || strings.ContainsAny(got, "\u009b\u202e") || !strings.Contains(got, "u202e") {
		t.Errorf("the log has %d bytes: %.400q", len(got), got)
	}
}
