package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

func TestSkippedChecksAreListedApartInJSON(t *testing.T) {
	s := newShop(t)
	o := s.object(0, "doctor")
	if o["worst"] != "ok" || strings.Contains(fmt.Sprint(o["findings"]), "skipped") || !strings.Contains(fmt.Sprint(o["skipped"]), "no broker") {
		t.Errorf("got %v; want ok, and the broker only among the skipped checks", o)
	}
	s.want(1, "skipped  tables", "doctor", "--prefix", "none_")
}

// A webhook has no server to ask, and its URL says how long messages can come.
func doctorOfWebhook(redelivery string, more ...string) []string {
	return append([]string{"doctor", "--consumer", "billing", "--broker", "http://127.0.0.1:1/hook?unsigned=test&redelivery=" + redelivery}, more...)
}

func TestDoctorUsesTheStoredRetention(t *testing.T) {
	s := newShop(t)
	keep := func(d time.Duration) {
		if err := whole.Backend(s.store).ChangeSettings(t.Context(), "billing", func(s *settings.Settings, _ time.Time) { s.Retention = d }); err != nil {
			t.Fatal(err)
		}
	}
	s.want(0, "skipped  retention", doctorOfWebhook("100h")...)
	s.want(1, "problem  retention", doctorOfWebhook("1000h")...)
	keep(2000 * time.Hour)
	s.want(0, "ok       retention", doctorOfWebhook("1000h")...)
	s.want(1, "problem  retention", doctorOfWebhook("1000h", "--retention", "720h")...)
	keep(time.Hour)
	s.want(0, "warning  retention", doctorOfWebhook("100h")...)
}

func TestDoctorWarnsBeforeAPauseOutlastsTheBrokersMessages(t *testing.T) {
	s := newShop(t)
	if err := whole.Backend(s.store).Register(t.Context(), storage.Registration{Consumer: "billing"}); err != nil {
		t.Fatal(err)
	}
	s.want(0, "paused", "pause", "billing", "--reason", "repair")
	s.exec("UPDATE yekbar_consumers SET paused_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now', '-60 hours')")
	s.want(0, "has been paused for 60h", doctorOfWebhook("100h")...)
	if said := s.want(0, "paused by", doctorOfWebhook("200h")...).stdout; strings.Contains(said, "has been paused for") {
		t.Errorf("a short pause is reported:\n%s", said)
	}
}
