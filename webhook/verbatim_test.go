package webhook_test

import (
	"bytes"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/webhook"
)

// Senders such as the official Go SDK don't percent-encode attributes. Verbatim
// keeps their IDs apart, even if they have percent signs.
func TestVerbatim(t *testing.T) {
	t.Parallel()
	const early, late = "2026-02-03T04:05:06Z", "2026-02-03T05:05:06Z"
	from, err := time.Parse(time.RFC3339, "2026-02-03T05:00:00Z")
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name               string
		config             webhook.Config
		id, source, time   string
		wantID, wantSource string
		warned             bool
	}{
		{"encoded", webhook.Config{}, "a%20%C3%A9%25", "/shop%2520x", early, "a é%", "/shop%20x", false},
		{"a source with a space", webhook.Config{}, "1", "/shop%20x", early, "1", "/shop%20x", true},
		{"a percent sign", webhook.Config{}, "50%", "/shop", early, "50%", "/shop", true},
		{"a percent sign and two digits", webhook.Config{}, "a%2Fb", "/shop", early, "a/b", "/shop", true},
		{"small digits", webhook.Config{}, "%c3%a9", "/shop", early, "é", "/shop", false},
		{"what an encoder makes of it", webhook.Config{}, "50%25", "/shop", early, "50%", "/shop", false},
		{"verbatim", webhook.Config{Verbatim: true}, "50%25", "/shop%2Fx", early, "50%25", "/shop%2Fx", false},
		{"verbatim and no encoding at all", webhook.Config{Verbatim: true}, "%FF é", "/shop", early, "%FF é", "/shop", false},
		{"before it was verbatim", webhook.Config{Verbatim: true, VerbatimFrom: from}, "50%25", "/shop", early, "50%", "/shop", false},
		{"since it is verbatim", webhook.Config{Verbatim: true, VerbatimFrom: from}, "50%25", "/shop", late, "50%25", "/shop", false},
		{"verbatim at an unknown time", webhook.Config{Verbatim: true, VerbatimFrom: from}, "50%25", "/shop", "", "50%", "/shop", false},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			var log bytes.Buffer
			test.config.Format, test.config.Unsigned = webhook.CloudEvents, "a test"
			test.config.Logger = slog.New(slog.NewTextHandler(&log, nil))
			s := openSite(t, test.config)
			h := http.Header{"Ce-Specversion": {"1.0"}, "Ce-Id": {test.id}, "Ce-Source": {test.source}, "Ce-Type": {"t"}}
			if test.time != "" {
				h.Set("Ce-Time", test.time)
			}
			got := s.postAsync(t, h, "{}")
			d := s.receiveOne(t)
			m, err := d.Message()
			if err != nil || m.ID != test.wantID || m.Source != test.wantSource || m.Type != "t" || m.Time.IsZero() != (test.time == "") {
				t.Errorf("received %+v, %v", m, err)
			} else if _, err := m.Identity(); err != nil {
				t.Error(err)
			}
			if err := d.Ack(t.Context()); err != nil {
				t.Fatal(err)
			}
			wantStatus(t, <-got, http.StatusNoContent)
			if risks, err := s.Risks(t.Context()); err != nil || (len(risks) > 0) != test.warned {
				t.Errorf("Risks returned %v, %v", risks, err)
			}
			if warned := strings.Contains(log.String(), "Config.Verbatim"); warned != test.warned {
				t.Errorf("the log is %q", &log)
			}
		})
	}
}
