package worker_test

import (
	"context"
	"runtime"
	"sync"
	"testing"
	"time"
	"weak"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func TestWhatAnOutageGivesBack(t *testing.T) {
	for name, c := range map[string]struct {
		caps   func(*broker.Capabilities)
		single bool
		lasts  time.Duration
		want   int64
	}{
		"a short one":      {lasts: 20 * time.Second},
		"a long one":       {lasts: 5 * time.Minute, want: 32},
		"a delivery limit": {caps: brokerKinds["limited"], lasts: 5 * time.Minute},
		"ordered keys":     {caps: withKeyAffinity, lasts: 5 * time.Minute},
		"one process":      {single: true, lasts: 5 * time.Minute},
	} {
		onBroker(t, name, c.caps, func(l *lab) {
			p := l.start(slowFor("", time.Second), yekbar.Config{}, worker.Config{MaxAttempts: 1, MaxCrashes: 1, SingleProcess: c.single})
			runFor(5 * time.Second)
			p.db.down.Store(true)
			ms := l.send("m", 32)
			runFor(c.lasts)
			p.db.down.Store(false)
			l.within(9*time.Second, ms)
			if p.w.Stats().GivenBack != c.want {
				l.t.Errorf("%d deliveries were given back, want %d", p.w.Stats().GivenBack, c.want)
			}
		})
	}
}

func TestWhatSlowHandlersHold(t *testing.T) {
	for name, c := range map[string]struct{ prefetch, size, least, most int }{
		"by default":     {0, 0, 16, 16},
		"with Prefetch":  {100, 0, 75, 100},
		"large messages": {100, 1 << 20, 16, 48},
	} {
		onBroker(t, name, nil, func(l *lab) {
			l.send("quick", 400)
			ms := keyMessages("slow", 140)
			for _, m := range ms {
				m.Payload = make([]byte, c.size)
				m.OrderingKey = "" // one key would be parked as hot
			}
			publish(l.t, l.broker, ms...)
			l.start(slowFor("slow", 5*time.Second), yekbar.Config{}, worker.Config{Prefetch: c.prefetch})
			runFor(7 * time.Second)
			if n := l.broker.Counts(topic).Held; n < c.least || n > c.most {
				l.t.Errorf("the worker holds %d messages, want %d to %d", n, c.least, c.most)
			}
		})
	}
}

func TestAnIdleWorkerKeepsNoPayload(t *testing.T) {
	onBroker(t, "after a backlog", withKeyAffinity, func(l *lab) {
		var payloads sync.Map
		ms := append(messages(20), keyMessages("A", 7)...)
		for _, m := range ms {
			m.Payload = make([]byte, 100<<10)
		}
		publish(l.t, l.broker, ms...)
		l.start(func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			payloads.Store(m.ID, weak.Make(&m.Payload[0]))
			return slowFor("", time.Millisecond)(ctx, tx, m)
		}, yekbar.Config{}, worker.Config{Concurrency: 2, Prefetch: 40})
		l.within(time.Second, ms)
		runFor(time.Minute)
		runtime.GC()
		for id, p := range payloads.Range {
			if p.(weak.Pointer[byte]).Value() != nil {
				l.t.Errorf("the payload of %s is still in memory", id)
			}
		}
	})
}
