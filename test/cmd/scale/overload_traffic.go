package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

const (
	lookEvery   = 20 * time.Millisecond
	busySenders = 64 // four for each handler
)

// A traffic sends numbered messages to a service in another process, and keeps the answers.
type traffic struct {
	*site
	service *subprocess.Process
	address string // of the service

	send       func(number int) answer
	perRequest int // messages
	mostAhead  int // how many accepted messages may wait while the best rate is measured

	open      atomic.Int64 // requests
	taken     atomic.Int64 // accepted messages
	unhealthy atomic.Bool  // Health has failed during offer

	mu           sync.Mutex
	answers      []answer // by request; request i begins with the message i*perRequest
	offeredSince int      // the first request of offer
}

// startTraffic starts a service, and returns when it has applied a first message.
func (s *site) startTraffic(d door, latency time.Duration, pool int) *traffic {
	s.exec(appliedTable)
	port, err := servers.FreePort()
	s.check(err)
	t := &traffic{site: s, address: fmt.Sprint("127.0.0.1:", port), perRequest: 1, mostAhead: 500}

	c := overloadedConfig{Door: d, URL: fmt.Sprint(s.urlWith(latency), "&pool_max_conns=", pool), DirectURL: s.url, Address: t.address}
	t.send = s.newHTTPSender(t.address, d.patience()).send
	switch d {
	case mqttDoor:
		c.Broker = s.startMosquitto()
		t.send = s.newMQTTSender(c.Broker)
	case relayDoor:
		t.perRequest = addedAtOnce
		t.mostAhead = 4000
	}

	t.service = subprocess.Start(s, overloadedRole, c)
	if !await.Within(time.Minute, func() bool { return t.passes("/readyz") }) {
		s.Fatal("the service doesn't get ready")
	}
	if _, ok := t.awaitNormal(); !ok {
		s.Fatal("the service applies no message")
	}
	return t
}

// urlWith returns a URL of the database at which each round trip takes so much longer.
func (s *site) urlWith(latency time.Duration) string {
	if latency == 0 {
		return s.url
	}
	p, err := proxy.New(s.url)
	s.check(err)
	s.Cleanup(func() { s.fail(p.Close()) })
	p.SetLatency(latency)
	return p.URL()
}

// request sends the next request, and returns the number of its first message.
func (t *traffic) request() (number int) {
	t.mu.Lock()
	i := len(t.answers)
	t.answers = append(t.answers, unanswered)
	t.mu.Unlock()

	number = i * t.perRequest
	defer t.open.Add(-1)
	if t.open.Add(1) > mostOpen {
		return number
	}

	got := t.send(number)
	if got == accepted {
		t.taken.Add(int64(t.perRequest))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.answers[i] = got
	return number
}

// keepBusy sends as fast as the service applies: each sender waits for its answer, and while
// a broker or the outbox has a backlog.
func (t *traffic) keepBusy() (stop func()) {
	return t.background(func(ctx context.Context) {
		var applied atomic.Int64
		var senders sync.WaitGroup
		for range busySenders {
			senders.Go(func() {
				for ctx.Err() == nil {
					if t.taken.Load()-applied.Load() > int64(t.mostAhead) {
						wait.For(ctx, lookEvery)
						continue
					}
					t.request()
				}
			})
		}

		for wait.For(ctx, lookEvery) {
			var n int64
			if t.admin.QueryRowContext(t.ctx, lastApplied).Scan(&n) == nil { // the trial's own reads report a failure
				applied.Store(n)
			}
		}
		senders.Wait()
	})
}

// offer sends so many messages a second, whatever becomes of them. Requests stay open after stop.
func (t *traffic) offer(rate float64) (stop func()) {
	t.offeredSince = len(t.answers)
	var requests sync.WaitGroup
	t.Cleanup(requests.Wait)

	stopWatch := t.background(func(ctx context.Context) {
		for wait.For(ctx, probeEvery) {
			if !t.passes("/healthz") {
				t.unhealthy.Store(true)
			}
		}
	})
	stopSending := t.background(func(ctx context.Context) {
		began, sent := time.Now(), 0
		for wait.For(ctx, 2*time.Millisecond) {
			for due := int(time.Since(began).Seconds() * rate); sent < due; sent += t.perRequest {
				requests.Go(func() { t.request() })
			}
		}
	})
	return func() {
		stopSending()
		stopWatch()
	}
}

// background runs work until stop is called, or the trial ends.
func (t *traffic) background(work func(context.Context)) (stop func()) {
	stop = sync.OnceFunc(wait.Start(t.ctx, work))
	t.Cleanup(stop)
	return stop
}
