package worker_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func TestRedeliveriesAloneMakeNoSuspect(t *testing.T) {
	onBroker(t, "ten deliveries of two copies", nil, func(l *lab) {
		ms := messages(16)
		publish(l.t, l.broker, interleave(ms, ms)...)
		for range 9 {
			p := l.start(untilCancelled, yekbar.Config{}, worker.Config{Grace: time.Second})
			runFor(time.Second)
			_ = p.stop()
		}
		l.run(slowFor("", time.Second))
		l.within(3*time.Second, ms)
	})
}

// With one crash allowed, any run beside others that counted would make a good message dead.
func TestAKillerBlamesNoOther(t *testing.T) {
	for name, caps := range brokerKinds {
		onBroker(t, name, caps, func(l *lab) {
			ms := l.send("m", 40)
			kills := runPoisoned(l, 20, func(m *yekbar.Message) bool { return m.ID == "m-1" }, worker.Config{MaxCrashes: 1})
			if err := l.appliedOnce(ids(ms[1:])...); err != nil || kills != 3 || l.countDead() != 1 {
				l.t.Errorf("after %d kills the database holds %v: %v", kills, heldMessages(l.t, l.store), err)
			}
		})
	}
}

func TestAParkedKillerBlamesNoOther(t *testing.T) {
	onBroker(t, "one crash allowed", nil, func(l *lab) {
		ms, parks := l.send("m", 10), l.run(failsFor("", 0, yekbar.RetryAfter(errTenant, time.Minute)))
		runFor(time.Second)
		_ = parks.stop()
		kills := runPoisoned(l, 20, func(m *yekbar.Message) bool { sleep(time.Millisecond); return m.ID == "m-1" }, worker.Config{MaxCrashes: 1})
		if err := l.appliedOnce(ids(ms[1:])...); err != nil || kills != 3 || l.countDead() != 1 {
			l.t.Errorf("after %d kills the database holds %v: %v", kills, heldMessages(l.t, l.store), err)
		}
	})
}

func TestNoFlagOutlivesItsDelivery(t *testing.T) {
	for name, failure := range map[string]error{"applied": nil, "parked": yekbar.RetryAfter(errTenant, time.Hour), "dead": yekbar.Permanent(errTenant)} {
		for kills := range 3 {
			onBroker(t, name, nil, func(l *lab) {
				flagged := func(s *memtest.Store) bool {
					a, err := s.Start(l.t.Context(), "inventory", messageids.Held([]byte("redelivered\x00m-1")), 0)
					return err != nil || a.Crashed > 0
				}
				l.send("m", 1)
				l.useUp(1)
				for range kills {
					p := l.run(untilCancelled)
					runFor(time.Second)
					p.kill()
					runFor(2 * time.Minute)
				}
				before := flagged(l.store.Backup())
				l.run(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
					return errors.Join(failure, apply(tx, m))
				})
				runFor(time.Second)
				if after := flagged(l.store); after || before != (kills > 0) {
					l.t.Errorf("flagged after %d kills: %v; at the end: %v", kills, before, after)
				}
			})
		}
	}
}
