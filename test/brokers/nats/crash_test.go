package nats

import (
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestWorkerOnePoisonAmongGoodMessages has one message that kills each process that handles
// it. That message must become dead; the others must take effect once.
func TestWorkerOnePoisonAmongGoodMessages(t *testing.T) {
	t.Parallel()
	eachStore(t, time.Second, func(p *workerFixture) {
		for i := range 16 {
			m := &yekbar.Message{ID: fmt.Sprintf("m-%d", i+1), Payload: []byte("20ms")}
			if i == 4 {
				m.Payload = []byte("poison")
			}
			p.publish(m)
		}
		p.startProcess()
		kills := p.waitRestarting(4*time.Minute, 10, func() bool {
			if len(p.effects()) < 15 || len(p.held()) != 1 {
				return false
			}
			// Messages that a killed process had applied are delivered again, and acknowledged.
			unsettled, waiting := unacknowledged(p.t, p.sub)
			return unsettled == 0 && waiting == 0
		})
		if err := p.process.Terminate(); err != nil {
			p.t.Errorf("the last process: %v", err)
		}
		if held := p.held()[0]; held.MessageID != "m-5" || held.Reason != yekbar.ReasonCrash || held.State != yekbar.StateDead {
			p.t.Errorf("held is %+v", held)
		}
		for id, n := range p.effects() {
			if n != 1 {
				p.t.Errorf("%s took effect %d times", id, n)
			}
		}
		if kills < 3 || kills > 5 {
			p.t.Errorf("the message killed %d processes, want 3 to 5", kills)
		}
	})
}

// TestWorkerRollingRestarts stops a worker with SIGTERM while a handler runs that takes
// longer than the grace time. It does so more often than any limit of attempts. None may be
// counted.
func TestWorkerRollingRestarts(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	eachStore(t, 5*time.Second, func(p *workerFixture) {
		p.config.Timeout = 10 * time.Second
		p.config.Worker.Grace = 100 * time.Millisecond
		p.publish(&yekbar.Message{ID: "long", Payload: []byte("2s")})
		for range 12 {
			h := p.startProcess()
			h.waitForLine("handling long")
			if err := h.Terminate(); err != nil {
				p.t.Fatalf("after SIGTERM: %v", err)
			}
		}
		p.startProcess()
		p.waitRestarting(waitTimeout, 0, func() bool { return p.effects()["long"] == 1 })
		if err := p.process.Terminate(); err != nil {
			p.t.Errorf("after SIGTERM: %v", err)
		}
		if held := p.held(); len(held) > 0 {
			p.t.Errorf("held is %+v", held[0])
		}
	})
}

// TestWorkerKilledKeepsTheCount kills workers between the attempts of a message that always
// fails. It must have ten attempts in all processes together.
func TestWorkerKilledKeepsTheCount(t *testing.T) {
	t.Parallel()
	eachStore(t, time.Second, func(p *workerFixture) {
		p.publish(&yekbar.Message{ID: "never", Payload: []byte("fail")})
		p.startProcess()
		kills := 0
		p.waitRestarting(2*time.Minute, 20, func() bool {
			held := p.held()
			if len(held) == 1 && held[0].State == yekbar.StateDead {
				return true
			}
			if kills < 3 && p.failures() > kills*2 {
				kills++
				p.check(p.process.Kill())
			}
			return false
		})
		if err := p.process.Terminate(); err != nil {
			p.t.Errorf("after SIGTERM: %v", err)
		}
		if held := p.held()[0]; held.Reason != yekbar.ReasonAttempts || held.Attempts != 10 || len(held.Errors) != 10 {
			p.t.Errorf("held is %+v", held)
		}
		if len(p.effects()) != 0 {
			p.t.Errorf("effects are %v", p.effects())
		}
	})
}
