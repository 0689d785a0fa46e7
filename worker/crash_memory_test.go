package worker_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

const mebibyte = 1 << 20

// A memoryCap kills the processes of a lab when their messages and handlers need too much memory.
type memoryCap struct {
	*lab
	limit int                       // in MiB
	needs func(*yekbar.Message) int // the MiB of a handler
}

// largeSize is the size of the messages that sendLarge publishes, in MiB.
const largeSize = 8

func (l *lab) sendLarge(n int) []*yekbar.Message {
	l.broker = membroker.New(membroker.Config{Capabilities: l.broker.Source(topic).Capabilities(), MaxSize: 2 * largeSize * mebibyte})
	ms := messages(n)
	payload := make([]byte, largeSize*mebibyte)
	for _, m := range ms {
		m.Payload = payload
	}
	publish(l.t, l.broker, ms...)
	return ms
}

// runProcesses replaces each process that is killed, until one lives for an hour.
func (c memoryCap) runProcesses() (kills int) {
	const mostKills = 30
	for kills < mostKills && c.runProcess() {
		kills++
		runFor(time.Minute) // the leases end
	}
	return kills
}

func (c memoryCap) runProcess() (killed bool) {
	running := make(chan int, 100) // what handlers take, and give back
	p := c.run(func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		running <- c.needs(m)
		defer func() { running <- -c.needs(m) }()
		return slowFor("", time.Second)(ctx, tx, m)
	})

	inHandlers := 0
	for {
		select {
		case change := <-running:
			inHandlers += change
		case <-time.After(time.Hour):
			if err := p.stop(); err != nil {
				c.t.Error(err)
			}
			return false
		}

		// Messages that arrive while the handler runs count too.
		runFor(100 * time.Millisecond)
		held := c.broker.Counts(topic).Held + p.db.parkedHeld()
		if inHandlers+held*largeSize > c.limit {
			p.kill()
			return true
		}
	}
}

// parkedHeld returns how many parked messages the process has taken, and not applied yet.
func (d *database) parkedHeld() (n int) {
	d.taken.Range(func(id, _ any) bool {
		if _, applied := d.Get(id.(string)); !applied {
			n++
		}
		return true
	})
	return n
}

func always(n int) func(*yekbar.Message) int { return func(*yekbar.Message) int { return n } }

func TestASuspectIsAloneInMemory(t *testing.T) {
	testrun.Large(t)
	wantAllApplied := func(l *lab, ms []*yekbar.Message) {
		kills := memoryCap{l, 128, always(51)}.runProcesses()
		if held := heldMessages(l.t, l.store); len(held) > 0 || kills > 2 {
			l.t.Errorf("after %d kills the database holds %v", kills, held)
		}
		if err := l.appliedOnce(ids(ms)...); err != nil {
			l.t.Error(err)
		}
	}

	for _, kind := range []string{"counted", "uncounted"} {
		onBroker(t, kind, brokerKinds[kind], func(l *lab) { wantAllApplied(l, l.sendLarge(24)) })
	}

	onBroker(t, "parked", nil, func(l *lab) {
		ms := l.sendLarge(16)
		parks := l.run(failsFor("", 0, yekbar.RetryAfter(errTenant, time.Minute)))
		runFor(time.Second)
		_ = parks.stop()
		runFor(time.Minute)
		wantAllApplied(l, ms)
	})
}

func TestAMessageThatNeedsTooMuchMemoryDiesAlone(t *testing.T) {
	onBroker(t, "among large messages", nil, func(l *lab) {
		ms := l.sendLarge(16)
		kills := memoryCap{l, 128, func(m *yekbar.Message) int {
			if m.ID == "m-1" {
				return 200
			}
			return 51
		}}.runProcesses()

		if held := fmt.Sprint(heldMessages(l.t, l.store)); held != "m-1 (dead, crash, 3 attempts)" {
			l.t.Errorf("after %d kills the database holds %v", kills, held)
		}
		if err := l.appliedOnce(ids(ms[1:])...); err != nil {
			l.t.Error(err)
		}
	})
}

// Most redeliveries follow a deploy. They must not cost large messages their concurrency.
func TestLargeRedeliveriesRunSideBySide(t *testing.T) {
	onBroker(t, "after a deploy", nil, func(l *lab) {
		ms := l.sendLarge(8)
		first := l.start(untilCancelled, yekbar.Config{}, worker.Config{Grace: time.Second})
		runFor(time.Second)
		_ = first.stop()

		l.run(slowFor("", 5*time.Second))
		l.within(6*time.Second, ms)
	})
}
