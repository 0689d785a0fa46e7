package worker_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/gather"
	"github.com/yekbar-go/yekbar/worker"
)

// TestDatabaseFailover replaces the database of a running worker by a standby.
func TestDatabaseFailover(t *testing.T) {
	prove(t, []guarantee{
		{"a standby that lacks the last COMMITs is noticed, even if it lacks a single one", func(t *testing.T, twin bool) error {
			for _, lost := range []int{1, 99} {
				l, standby := newLab(t, nil), newLab(t, nil)
				ms := messages(300)
				publish(t, standby.broker, ms[:200-lost]...)
				p := standby.start(applyAll, yekbar.Config{}, worker.Config{})
				runFor(time.Minute)
				if err := p.stop(); err != nil {
					return err
				}
				publish(t, l.broker, ms[:100]...)
				p = l.start(applyAll, yekbar.Config{}, worker.Config{})
				// The failover comes between two moments at which the worker stores its position.
				runFor(time.Minute + gather.UntilBeat(2*time.Second) + 100*time.Millisecond)
				publish(t, l.broker, ms[100:200]...)
				runFor(time.Second)
				p.db.down.Store(true)
				runFor(300 * time.Millisecond) // no message is handled, so the worker doesn't notice the outage
				if !twin {
					p.db.Store = standby.store
				}
				p.db.down.Store(false)
				publish(t, l.broker, ms[200:]...)
				runFor(time.Minute)
				if c := l.broker.Counts(topic); c.Acked != 300 {
					return fmt.Errorf("the broker's counts are %+v", c)
				}
				err := p.stop()
				if !errors.Is(err, yekbar.ErrBehindBroker) || !strings.Contains(err.Error(), "--to='inventory:orders=100'") {
					return fmt.Errorf("Run returned %w, want ErrBehindBroker and the position to rewind to", err)
				}
				l.store = standby.store
				if err := l.runBriefly(yekbar.Config{}, worker.Config{}); !errors.Is(err, yekbar.ErrBehindBroker) {
					return fmt.Errorf("the next Run returned %w, want ErrBehindBroker", err)
				}
				if err := l.broker.Source(topic).(broker.Positioner).Rewind(t.Context(), map[string]string{topic: "100"}); err != nil {
					return err
				}
				p = l.start(applyAll, yekbar.Config{}, worker.Config{})
				runFor(time.Minute)
				if err := errors.Join(p.stop(), l.appliedOnce(ids(ms)...)); err != nil {
					return err
				}
			}
			return nil
		}},
		{"a failover that takes only milliseconds is noticed", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			p := l.start(applyAll, yekbar.Config{}, worker.Config{Concurrency: 2})
			runFor(time.Second)
			ms := messages(20)
			publish(t, l.broker, ms[:10]...)
			runFor(time.Millisecond)
			p.db.down.Store(true)
			publish(t, l.broker, ms[10:]...)
			runFor(time.Millisecond) // the consumer tries again by itself, so no attempt fails
			if !twin {
				p.db.Store = memtest.New()
			}
			p.db.down.Store(false)
			runFor(time.Minute)
			if err := p.stop(); !errors.Is(err, yekbar.ErrBehindBroker) {
				return fmt.Errorf("Run returned %w, want ErrBehindBroker", err)
			}
			return nil
		}},
		{"claims that retention or an operator deleted don't look like a failover", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(2)...)
			p := l.start(applyAll, yekbar.Config{Retention: time.Hour}, worker.Config{})
			runFor(time.Minute)
			for _, id := range []string{"m-1", "m-2"} {
				if err := l.store.Forget(t.Context(), "inventory", id, operator); err != nil {
					return err
				}
			}
			runFor(time.Minute)
			publish(t, l.broker, &yekbar.Message{ID: "m-3"})
			runFor(5 * time.Hour)
			if _, err := l.store.Claim(t.Context(), "inventory", "m-3"); !errors.Is(err, yekbar.ErrNoClaim) {
				return fmt.Errorf("the old claim was not deleted: %w", err)
			}
			publish(t, l.broker, &yekbar.Message{ID: "m-4"})
			runFor(time.Minute)
			if twin {
				p.db.down.Store(true)
				p.db.Store = memtest.New()
				p.db.down.Store(false)
				runFor(time.Minute)
			}
			return errors.Join(p.stop(), l.appliedOnce("m-1", "m-2", "m-3", "m-4"))
		}},
	})
}

// A claim has the time of its transaction's start, however late the answer to COMMIT comes.
func TestAClaimThatWasCommittedLateIsPrunedWithoutAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		publish(t, l.broker, messages(1)...)
		l.changeDatabase = func(d *database) { d.commitTime.Store(int64(30 * time.Minute)) } // as in a process that stands still
		p := l.start(applyAll, yekbar.Config{Retention: time.Hour}, worker.Config{})
		runFor(3 * time.Hour)
		if err := p.stop(); err != nil {
			t.Error(err)
		}
	})
}
