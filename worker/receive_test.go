package worker_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/worker"
)

func TestPrefetchLimitsDeliveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, messages(20000)...)
		p := &fakeConsumer{process: func(context.Context, *yekbar.Message) error { sleep(time.Millisecond); return nil }}
		_, stop := startWorker(t, b.Source(topic), p, worker.Config{Concurrency: 4, Prefetch: 9})
		runFor(time.Minute)
		if c := b.Counts(topic); c.Acked != 20000 || c.MostHeld > 9 {
			t.Errorf("the broker's counts are %+v, want at most 9 held", c)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

func TestBrokerOutageIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		var log strings.Builder
		p := &fakeConsumer{}
		b.SetOutage(true)
		_, stop := startWorker(t, b.Source(topic), p, worker.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		runFor(10 * time.Minute)
		b.SetOutage(false)
		publish(t, b, messages(3)...)
		runFor(time.Minute)
		if c := b.Counts(topic); c.Acked != 3 {
			t.Errorf("the broker's counts are %+v, want 3 acknowledged", c)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
		if n := strings.Count(log.String(), "level=ERROR"); n != 1 {
			t.Errorf("the log has %d errors, want 1:\n%s", n, log.String())
		}
	})
}

func TestOneProcessHasNoWarningAboutKeys(t *testing.T) {
	for name, c := range map[string]struct {
		ms       []*yekbar.Message
		affinity bool
		config   worker.Config
	}{
		"the default":          {ms: keyMessages("a", 5)},
		"no keys":              {ms: messages(5)},
		"the broker keeps it":  {ms: keyMessages("a", 5), affinity: true},
		"one process":          {ms: keyMessages("a", 5), config: worker.Config{SingleProcess: true}},
		"unordered on purpose": {ms: keyMessages("a", 5), config: worker.Config{Order: worker.Unordered}},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, func(caps *broker.Capabilities) { caps.KeyAffinity = c.affinity })
			publish(t, l.broker, c.ms...)
			var log strings.Builder
			c.config.Logger = logTo(&log)
			err := errors.Join(l.runBriefly(yekbar.Config{}, c.config), l.appliedOnce(ids(c.ms)...))
			if err != nil || strings.Contains(log.String(), "level=WARN") {
				t.Errorf("%s: want no warning and no error; %v:\n%s", name, err, &log)
			}
		})
	}
}
