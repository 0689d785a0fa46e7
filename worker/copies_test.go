package worker_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// replicas are labs with one database. Each has its own subscription, and gets every message.
type replicas []*lab

// withReplicas runs a test with 3 and with 10 replicas, on two kinds of brokers.
func withReplicas(t *testing.T, test func(*testing.T, replicas)) {
	kinds := map[string]func(*broker.Capabilities){
		"leases": nil,
		"like MQTT": func(c *broker.Capabilities) {
			*c = broker.Capabilities{NackDelay: true, AckInOrder: true}
		},
	}
	for name, caps := range kinds {
		for _, n := range []int{3, 10} {
			t.Run(fmt.Sprintf("%s, %d copies", name, n), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					rs := replicas{newLab(t, caps)}
					for len(rs) < n {
						l := newLab(t, caps)
						l.store = rs[0].store
						l.places = fmt.Sprint("replica ", len(rs))
						rs = append(rs, l)
					}
					test(t, rs)
				})
			})
		}
	}
}

func (rs replicas) send(prefix string, n int) (ms []*yekbar.Message) {
	for _, l := range rs {
		ms = l.send(prefix, n)
	}
	return ms
}

// redeliverAll makes the next delivery of every message a redelivery, as a broker's restart does.
func (rs replicas) redeliverAll() {
	for _, l := range rs {
		l.useUp(1)
	}
}

func (rs replicas) start(h handler, wc worker.Config) {
	for _, l := range rs {
		l.start(h, yekbar.Config{}, wc)
	}
}

// keepServing sends a healthy message every 100 ms for d. Each must be applied before the next.
func (rs replicas) keepServing(d time.Duration) {
	l := rs[0]
	l.t.Helper()
	for i := range int(d / (100 * time.Millisecond)) {
		ms := rs.send(fmt.Sprint("good", i), 1)
		runFor(100 * time.Millisecond)
		if err := l.appliedOnce(ms[0].ID); err != nil {
			l.t.Fatalf("after 100 ms: %v", err)
		}
	}
}

func TestCopiesOfFailingMessagesDelayNoOther(t *testing.T) {
	withReplicas(t, func(t *testing.T, rs replicas) {
		rs.send("bad", 3)
		rs.redeliverAll()
		rs.start(failsFor("bad", 3*time.Second, errTenant), worker.Config{MaxAttempts: 3, MaxCrashes: 1})
		rs.keepServing(8 * time.Second)

		runFor(time.Minute)
		wantDeadOfAttempts(t, rs[0], 3, 3)
	})
}

// With one handler, every redelivery is a suspect. Its start record is written before its claim,
// and removed after its rollback.
func TestACopyInALiveProcessIsNoCrash(t *testing.T) {
	withReplicas(t, func(t *testing.T, rs replicas) {
		for _, l := range rs {
			l.changeDatabase = func(d *database) { d.recordTime = 20 * time.Millisecond }
		}
		rs.send("bad", 1)
		rs.redeliverAll()
		rs.start(failsFor("bad", time.Millisecond, errTenant), worker.Config{Concurrency: 1, MaxAttempts: 3, MaxCrashes: 1})

		runFor(time.Minute)
		wantDeadOfAttempts(t, rs[0], 1, 3)
	})
}

func TestCopiesThatFailTogetherAreOneAttempt(t *testing.T) {
	withReplicas(t, func(t *testing.T, rs replicas) {
		ms := rs.send("late", 1)
		repaired := time.Now().Add(1200 * time.Millisecond) // after the second attempt at the latest
		rs.start(func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			if time.Now().Before(repaired) {
				return failsFor("late", time.Millisecond, errTenant)(ctx, tx, m)
			}
			return apply(tx, m)
		}, worker.Config{MaxAttempts: 3})
		rs[0].within(5*time.Second, ms)
	})
}

func TestCopiesShareTheAttemptsOfASlowMessage(t *testing.T) {
	withReplicas(t, func(t *testing.T, rs replicas) {
		rs.send("bad", 1)
		var calls atomic.Int64
		rs.start(func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			calls.Add(1)
			return failsFor("bad", 2100*time.Millisecond, errTenant)(ctx, tx, m)
		}, worker.Config{MaxAttempts: 3})

		runFor(time.Minute)
		wantDeadOfAttempts(t, rs[0], 1, 3)
		if calls.Load() != 3 {
			t.Errorf("the handler was called %d times, want 3", calls.Load())
		}
	})
}

func TestCopiesOfSlowMessagesLeaveTheHandlersFree(t *testing.T) {
	for name, wc := range map[string]worker.Config{"singly": {Batch: 1}, "default": {}} {
		onBroker(t, name, nil, func(l *lab) {
			var slow []*yekbar.Message
			for range 10 {
				slow = l.send("slow", 4)
			}
			l.start(slowFor("slow", 9*time.Second), yekbar.Config{}, wc)

			// The first copies wait for Config.ClaimWait, which shows that their messages are slow.
			runFor(1200 * time.Millisecond)
			replicas{l}.keepServing(7 * time.Second)
			l.within(time.Second, slow)
		})
	}
}

func TestAKillerWithCopiesBlamesNoOther(t *testing.T) {
	onBroker(t, "three copies", nil, func(l *lab) {
		var ms []*yekbar.Message
		for range 3 {
			ms = l.send("m", 5)
		}
		kills := runPoisoned(l, 20, func(m *yekbar.Message) bool { return m.ID == "m-1" }, worker.Config{MaxCrashes: 1})

		held := heldMessages(l.t, l.store)
		if len(held) != 1 || held[0].Reason != yekbar.ReasonCrash || kills != 3 {
			l.t.Errorf("after %d kills the database holds %v", kills, held)
		}
		if err := l.appliedOnce(ids(ms[1:])...); err != nil {
			l.t.Error(err)
		}
	})
}

// wantDeadOfAttempts checks that n bad messages are held, each dead after this many attempts.
func wantDeadOfAttempts(t *testing.T, l *lab, n, attempts int) {
	t.Helper()
	held := heldMessages(t, l.store)
	if len(held) != n {
		t.Errorf("the database holds %v, want %d messages", held, n)
	}
	for _, h := range held {
		if !strings.HasPrefix(h.MessageID, "bad") || h.Reason != yekbar.ReasonAttempts || h.Attempts != attempts {
			t.Errorf("the database holds %v, want it dead after %d attempts", heldList{h}, attempts)
		}
	}
}
