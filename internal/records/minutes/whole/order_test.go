package whole_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/worker"
)

const orderWarning = "handled in any order"

// publishWithKeys publishes n messages, which take turns among 20 ordering keys.
func (l *lab) publishWithKeys(n int, payload string) {
	for range n {
		l.sent++
		m := &yekbar.Message{ID: fmt.Sprint("m-", l.sent), Topic: "orders", OrderingKey: fmt.Sprint("k", l.sent%20), Payload: []byte(payload)}
		must.Succeed(l, l.broker.Publisher().Publish(l.Context(), []*yekbar.Message{m}))
	}
}

func TestTheOrderWarningLastsWhileASecondProcessRuns(t *testing.T) {
	inLab(t, func(l *lab) {
		first := l.start(l.newProcess(), worker.Config{})
		l.publishWithKeys(100, "ok")
		pass(10 * time.Minute)
		l.want("warnings of the only process", first.logged("WARN"), 0)

		second := l.start(l.newProcess(), worker.Config{})
		l.publishWithKeys(100, "slow")
		pass(6 * time.Minute)
		l.want("lines in the two logs", []int{first.logged(orderWarning), second.logged(orderWarning)}, "[1 1]")

		second.stop()
		pass(75 * time.Second)
		l.want("warnings after the second process", len(first.worker.Warnings()), 0)
	})
}

func TestTwoProcessesWithoutKeysGetNoOrderWarning(t *testing.T) {
	inLab(t, func(l *lab) {
		first := l.start(l.newProcess(), worker.Config{})
		second := l.start(l.newProcess(), worker.Config{})
		l.flow(2*time.Minute, "ok", "ok")
		l.want("warnings", first.logged("WARN")+second.logged("WARN"), 0)
	})
}

func TestAWorkerThatSlowsDownLeavesItsKeysToASecondProcess(t *testing.T) {
	inLab(t, func(l *lab) {
		both := []*process{l.start(l.newProcess(), worker.Config{}), l.start(l.newProcess(), worker.Config{})}
		l.publishWithKeys(100, "slow")
		pass(2 * time.Minute)

		// The quick messages let the prefetch grow.
		l.publishWithKeys(1000, "ok")
		l.publishWithKeys(600, "slow")

		// Until the first slow messages have ended, a worker can still fetch at its earlier pace, and
		// it keeps such a surplus for two seconds. So the count is taken late in the third round.
		pass(14 * time.Second)
		var givenBack int64
		for _, p := range both {
			s := p.worker.Stats()
			givenBack += s.GivenBack
			if held := s.Received - s.Acked - s.GivenBack; held > 32 {
				l.Errorf("a worker holds %d messages, want at most 32", held)
			}
		}
		l.want("messages went back", givenBack > 0, true)

		pass(10 * time.Minute)
		l.want("applied", both[0].worker.Stats().Applied+both[1].worker.Stats().Applied, 1700)
	})
}

// A process of the release warns after 15 minutes if a peer has another value under one of its
// names. Today's processes do the same, so one comparison covers both.
func TestTheDefaultsAgreeWithThoseOfTheRelease(t *testing.T) {
	for name, c := range map[string]struct {
		part     part
		released map[string]string
	}{
		"a worker":           {aWorker(worker.Config{}), map[string]string{"Order": "unordered", "GoOn": "off"}},
		"a worker with GoOn": {aWorker(worker.Config{DeadKeys: worker.GoOn}), map[string]string{"Order": "unordered", "GoOn": "on"}},
		"a single process":   {single, map[string]string{"Order": "by key", "GoOn": "off"}},
		"an effect":          {anEffect(0), map[string]string{"Order": "by key", "GoOn": "off"}},
		"a relay":            {aRelay(""), map[string]string{"GoOn": "false"}},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(l *lab) {
				c.part(l)
				pass(time.Minute)
				rows := must.Get(l.store.LastMinutes(l.Context(), minutes.Narrow, time.Time{}))
				l.want("rows", len(rows), 1)

				shared := minutes.SetupOf(rows[0]).Shared
				for name, theirs := range c.released {
					if ours := shared[name]; ours != "" && ours != theirs {
						l.Errorf("%s is %q here, and %q in the release", name, ours, theirs)
					}
				}
			})
		})
	}
}
