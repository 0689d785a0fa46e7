package worker_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// startHanging starts a worker whose Config.Type hangs until release is closed.
func startHanging(t *testing.T) (l *lab, p *process, release chan struct{}) {
	l, release = newLab(t, nil), make(chan struct{})
	c := fromPayload()
	c.Type = func(*yekbar.Message) (string, error) {
		<-release
		return "", nil
	}
	publish(t, l.broker, described("1", "good", "a"))
	return l, l.start(applyAll, c, holdsKeys), release
}

func TestAWorkerIsUnhealthyOnlyWhileAFunctionHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, p, release := startHanging(t)
		runFor(14 * time.Second)
		must.Succeed(t, p.w.Health())

		runFor(2 * time.Second)
		if got := fmt.Sprint(p.w.Health()); !strings.Contains(got, "Config.Type hangs at worker_test.startHanging") {
			t.Errorf("the health is %s, want the function and its place", got)
		}

		close(release)
		runFor(time.Minute)
		must.Succeed(t, p.w.Health(), l.appliedOnce("1"))
	})
}

func TestAFunctionThatHangsDoesNotKeepRunFromEnding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, p, release := startHanging(t)
		runFor(time.Second)
		if got := fmt.Sprint(p.stop()); !strings.Contains(got, "Config.Type hangs") {
			t.Errorf("Run returned %s, want the function", got)
		}

		close(release)
		must.Succeed(t, l.runBriefly(fromPayload(), holdsKeys), l.appliedOnce("1"))
	})
}

// While Config.Type takes long for the second message, the lease of the first one ends.
func TestASlowFunctionKeepsTheOrder(t *testing.T) {
	for _, order := range []worker.Order{worker.ByKey, worker.Strict} {
		t.Run(order.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, func(c *broker.Capabilities) { c.Lease, c.Extendable = 30*time.Second, false })
				var repaired, wasSlow atomic.Bool
				handle := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
					if m.ID == "A-1" && !repaired.Load() {
						return errors.New("not yet")
					}
					return appendToKeyLog(tx, m)
				}
				typeOf := func(m *yekbar.Message) (string, error) {
					if m.ID == "A-2" && !wasSlow.Swap(true) {
						<-time.After(8 * time.Second)
						repaired.Store(true)
					}
					return "order", nil
				}
				l.start(handle, yekbar.Config{Type: typeOf, Timeout: 5 * time.Second}, worker.Config{
					Order: order, SingleProcess: true, MaxAttempts: 100, FailureLimit: -1,
					Backoff: yekbar.Backoff{Min: time.Second, Max: time.Second},
				})

				ms := keyMessages("A", 2)
				publish(t, l.broker, ms[0])
				runFor(25 * time.Second)
				publish(t, l.broker, ms[1])
				runFor(2 * time.Minute)

				if got := l.keyLog("A"); got != "A-1 A-2" {
					t.Errorf("the messages took effect as %q, want A-1 A-2", got)
				}
			})
		})
	}
}
