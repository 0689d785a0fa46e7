package doctor

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func TestAStoreWithoutSQLIsExamined(t *testing.T) {
	store := memtest.New()
	if err := store.Register(t.Context(), storage.Registration{Consumer: "stock"}); err != nil {
		t.Fatal(err)
	}
	findings, _ := Examine(t.Context(), Patient{Store: store}).Split()
	var checks []string
	for _, f := range findings {
		checks = append(checks, f.Check)
	}
	if strings.Join(checks, " ") != "tables outbox consumers" || findings.Worst() != OK {
		t.Errorf("got %+v; want the tables, the outbox and the consumers to be ok", findings)
	}
}

func TestBroker(t *testing.T) {
	for name, test := range map[string]struct {
		b    Broker
		want Level
	}{
		"kept long enough":   {Broker{Redelivery: time.Hour, Retention: time.Hour}, OK},
		"kept too short":     {Broker{Redelivery: 2 * time.Hour, Retention: time.Hour}, Problem},
		"too short, rarely":  {Broker{Redelivery: time.Hour, Longest: 2 * time.Hour, Retention: time.Hour}, Warning},
		"no limit":           {Broker{Retention: time.Hour}, Warning},
		"an unknown limit":   {Broker{Retention: time.Hour, Untold: errors.ErrUnsupported}, OK},
		"kept forever":       {Broker{Retention: yekbar.KeepForever}, OK},
		"unreachable":        {Broker{Err: errors.New("unreachable"), Redelivery: time.Hour, Retention: time.Hour}, Problem},
		"a risk":             {Broker{Redelivery: time.Hour, Retention: time.Hour, Risks: []broker.Risk{{Text: "it forgets", Mend: "remind it"}}}, Warning},
		"a delivery limit":   {Broker{Redelivery: time.Hour, Retention: time.Hour, DeliveryLimit: 5}, Warning},
		"one delivery":       {Broker{Redelivery: time.Hour, Retention: time.Hour, DeliveryLimit: 1}, Problem},
		"risks unknown":      {Broker{Redelivery: time.Hour, Retention: time.Hour, RisksErr: errors.New("no right")}, Warning},
		"other subscription": {Broker{Redelivery: time.Hour, Retention: time.Hour, Registered: "a", Subscription: "b"}, Problem},
	} {
		e := &examination{}
		e.broker(&test.b)
		if got := e.findings.Worst(); got != test.want {
			t.Errorf("%s: %s, want %s: %+v", name, got, test.want, e.findings)
		}
		made, _ := e.findings.Split()
		for _, f := range made {
			if f.Level != OK && f.Mend == "" || f.Level == OK && f.Mend != "" {
				t.Errorf("%s: %+v: only warnings and problems need a Mend", name, f)
			}
		}
	}
}

func TestClockSkew(t *testing.T) {
	for _, c := range []struct {
		skew, trip time.Duration
		want       Level
		text       string
	}{
		{0, time.Millisecond, OK, "within 1ms"},
		{-1500 * time.Millisecond, 0, OK, "within 1.5s"},
		{3 * time.Second, 0, Warning, "is 3s from"},
		{3 * time.Second, 4 * time.Second, OK, "within 3s"}, // half of the round trip may explain 2s
		{-2 * time.Minute, time.Second, Problem, "is -2m0s from"},
	} {
		e := &examination{}
		e.skew(c.skew, c.trip)
		if f := e.findings; len(f) != 1 || f[0].Level != c.want || !strings.Contains(f[0].Text, c.text) || (f[0].Mend == "") != (c.want == OK) {
			t.Errorf("skew %v, round trip %v: %+v", c.skew, c.trip, f)
		}
	}
}

func TestShortDuration(t *testing.T) {
	for d, want := range map[time.Duration]string{720 * time.Hour: "720h", 90 * time.Minute: "1h30m", 90 * time.Second: "1m30s", time.Hour + 10*time.Second: "1h0m10s"} {
		if got := shortDuration(d); got != want {
			t.Errorf("%v: %s, want %s", d, got, want)
		}
	}
}

func TestSizes(t *testing.T) {
	for n, want := range map[int64]string{0: "0 bytes", 1023: "1023 bytes", 1536: "1.5 KiB", 5 << 30: "5.0 GiB"} {
		if got := bytesText(n); got != want {
			t.Errorf("%d: %s, want %s", n, got, want)
		}
	}
}
