package worker_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/worker"
)

func TestNewRefusesWhatDoesNotFit(t *testing.T) {
	fits := membroker.Typical()
	many, short, few := fits, fits, fits
	many.ManyTopics = true
	short.Extendable, short.Lease = false, 5*time.Second
	few.MaxAttempts = 10
	for _, test := range []struct {
		name string
		caps broker.Capabilities
		c    worker.Config
		want string
	}{
		{"topics", many, worker.Config{}, "yekbar.Config.Scope"},
		{"lease", short, worker.Config{}, "yekbar.Config.Timeout"},
		{"attempts", few, worker.Config{Order: worker.Strict, SingleProcess: true}, "Config.MaxAttempts"},
		{"prefetch", fits, worker.Config{Concurrency: 4, Prefetch: 2}, "Prefetch (2)"},
		{"start", fits, worker.Config{StartTimeout: 9 * time.Second}, "Config.StartTimeout"},
		{"negative", fits, worker.Config{Concurrency: -1, Grace: -1}, "Grace"},
	} {
		t.Run(test.name, func(t *testing.T) {
			b := membroker.New(membroker.Config{Capabilities: test.caps})
			_, err := worker.New(b.Source(topic), &fakeConsumer{timeout: 10 * time.Second}, test.c)
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("New returned %v, want an error with %s", err, test.want)
			}
		})
	}
	b := membroker.New(membroker.Config{Capabilities: many})
	if _, err := worker.New(b.Source(topic), &fakeConsumer{scoped: true}, worker.Config{}); err != nil {
		t.Errorf("New refuses a consumer with a scope: %v", err)
	}
}

func TestNewRefusesOrderWithoutKeyAffinity(t *testing.T) {
	for _, c := range []worker.Config{{Order: worker.ByKey}, {Order: worker.Strict}} {
		l := newLab(t, nil)
		if _, err := l.open(doNothing, yekbar.Config{}, c); err == nil || !strings.Contains(err.Error(), "Order") {
			t.Errorf("with %+v, New returned %v, want an error about Order", c, err)
		}
		c.Order, c.SingleProcess = worker.ByKey, true
		if _, err := l.open(doNothing, yekbar.Config{}, c); err != nil {
			t.Errorf("with %+v, New returned %v", c, err)
		}
	}
	l := newLab(t, func(c *broker.Capabilities) { c.Order = broker.Unordered })
	if _, err := l.open(doNothing, yekbar.Config{}, worker.Config{Order: worker.Strict, SingleProcess: true}); err == nil {
		t.Error("New accepts Strict with a broker that doesn't keep the order")
	}
}

// TestNewWarnsOfRareLateRedeliveries checks that New accepts a retention that is too
// short only in rare cases, but logs a warning.
func TestNewWarnsOfRareLateRedeliveries(t *testing.T) {
	t.Parallel()
	for reason, warned := range map[string]bool{"": true, "IDs are reused daily": false} {
		l := newLab(t, func(c *broker.Capabilities) { c.LongestRedelivery = 7 * 24 * time.Hour })
		var log bytes.Buffer
		_, err := l.open(applyAll, yekbar.Config{Retention: time.Hour}, worker.Config{AllowShortRetention: reason, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(log.String(), "168h") != warned {
			t.Errorf("with AllowShortRetention %q, the log is %q", reason, &log)
		}
	}
}
