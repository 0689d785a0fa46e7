package nats

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
)

// TestWorkerEndsWithPrefetchFull ends workers that hold as many messages as they may: with
// SIGTERM, with SIGTERM during a COMMIT, and with SIGKILL during their shutdown. A worker
// that ends by itself must acknowledge what it has applied. No message may become dead, no
// attempt may be counted, and in the end each message must have taken effect once.
func TestWorkerEndsWithPrefetchFull(t *testing.T) {
	t.Parallel()
	eachStore(t, 2*time.Second, func(p *workerFixture) {
		const n, prefetch, concurrency = 50, 12, 4
		p.config.Timeout = 20 * time.Second  // much longer than a busy machine needs to fill a worker
		p.config.Unblocked = concurrency + 1 // one more than the proxy lets through
		p.config.Worker = childWorkerConfig{Concurrency: concurrency, Prefetch: prefetch, StartTimeout: p.config.Timeout}
		ms := make([]*yekbar.Message, n)
		for i := range ms {
			ms[i] = &yekbar.Message{ID: fmt.Sprintf("m-%d", i+1), Payload: []byte("100ms")}
		}
		p.publish(ms...)

		p.startAndFill(prefetch)
		p.terminateAndCheck("SIGTERM", n)

		if direct, wire := p.useProxy(); wire != nil {
			fault := wire.Arm(proxy.Fault{On: proxy.Commit, Pass: concurrency, Do: proxy.Delay, Delay: time.Second})
			p.startAndFill(prefetch)
			ctx, cancel := context.WithTimeout(p.t.Context(), waitTimeout)
			defer cancel()
			p.check(fault.Wait(ctx))
			p.terminateAndCheck("SIGTERM in mid-COMMIT", n)
			p.config.Database = direct
		}

		h := p.startAndFill(prefetch)
		h.Signal(syscall.SIGTERM)
		h.waitForLine("stopping")
		p.check(h.Kill())
		p.checkNothingCounted("SIGKILL in the shutdown")

		p.config.Unblocked = 0
		p.startProcess()
		p.waitRestarting(waitTimeout, 0, func() bool { return len(p.effects()) == n })
		p.waitFor("all acknowledgements", func() bool {
			held, waiting := unacknowledged(p.t, p.sub)
			return held == 0 && waiting == 0
		})
		p.terminateAndCheck("the end", n)
		for id, times := range p.effects() {
			if times != 1 {
				p.t.Errorf("%s took effect %d times", id, times)
			}
		}
	})
}

// startAndFill starts a worker, and waits until it has applied a message and holds so many
// that it requests no more.
func (p *workerFixture) startAndFill(prefetch int) *workerProcess {
	p.t.Helper()
	before := len(p.effects())
	h := p.startProcess()
	p.waitRestarting(waitTimeout, 0, func() bool {
		held, _ := unacknowledged(p.t, p.sub)
		return len(p.effects()) > before && held > prefetch-prefetch/4
	})
	return h
}

// terminateAndCheck lets the worker shut down. It must have acknowledged exactly the messages
// that took effect.
func (p *workerFixture) terminateAndCheck(how string, n int) {
	p.t.Helper()
	if err := p.process.Terminate(); err != nil {
		p.t.Errorf("%s: %v", how, err)
	}
	held, waiting := unacknowledged(p.t, p.sub)
	if done := len(p.effects()); done != n-held-int(waiting) {
		p.t.Errorf("%s: %d messages took effect, and of %d the broker has %d unacknowledged and %d undelivered", how, done, n, held, waiting)
	}
	p.checkNothingCounted(how)
}

func (p *workerFixture) checkNothingCounted(how string) {
	p.t.Helper()
	if held, attempts := p.held(), p.failures(); len(held) > 0 || attempts > 0 {
		p.t.Errorf("%s: %d messages are held, and %d failures are counted", how, len(held), attempts)
	}
}

// useProxy has later workers connect to the database through a proxy, and returns the URL that
// they used before. For SQLite there is no proxy.
func (p *workerFixture) useProxy() (direct string, wire *proxy.Proxy) {
	p.t.Helper()
	direct = p.config.Database
	if !strings.Contains(direct, "://") {
		return direct, nil
	}
	wire = proxy.Start(p.t, direct)
	p.config.Database = wire.URL()
	return direct, wire
}
