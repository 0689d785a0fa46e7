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
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func TestCrashes(t *testing.T) {
	prove(t, []guarantee{
		{"a message that kills its process, among 15 good ones", poisonAmongGoodMessages},
		{"the same, if the broker doesn't count deliveries", func(t *testing.T, twin bool) error {
			return poisonIn(newLab(t, func(c *broker.Capabilities) { c.Counts = false }), twin)
		}},
		{"a parked message that kills its process", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			if twin {
				l.changeDatabase = func(d *database) { d.forgetsStarts = true }
			}
			publish(t, l.broker, messages(6)...)
			var tries atomic.Int64
			parks := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				if tries.Add(1) <= 6 {
					return yekbar.RetryAfter(errors.New("later"), time.Minute)
				}
				return nil
			}, yekbar.Config{}, worker.Config{})
			synctest.Wait()
			if err := parks.stop(); err != nil {
				return err
			}
			sleep(time.Minute)
			runPoisoned(l, 20, func(m *yekbar.Message) bool { return m.ID == "m-2" }, worker.Config{})
			held := heldMessages(t, l.store)
			if len(held) != 1 || held[0].MessageID != "m-2" || held[0].Reason != yekbar.ReasonCrash {
				return fmt.Errorf("the database holds %v", held)
			}
			if why := fmt.Sprint(held[0].Errors); !strings.Contains(why, "3 processes ended") {
				return fmt.Errorf("the errors are %s, want them to count the 3 runs alone", why)
			}
			return l.appliedOnce("m-1", "m-3", "m-4", "m-5", "m-6")
		}},
		{"rolling restarts during a long handler are no crashes", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(3)...)
			long := func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				select {
				case <-time.After(8 * time.Second):
					return apply(tx, m)
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			for range 30 {
				p := l.start(long, yekbar.Config{}, worker.Config{Grace: time.Second})
				sleep(4 * time.Second)
				if twin { // the process is killed, so it gives nothing back
					p.kill()
					sleep(time.Minute)
					continue
				}
				if err := p.stop(); err != nil {
					return err
				}
			}
			p := l.start(long, yekbar.Config{}, worker.Config{})
			sleep(10 * time.Minute)
			if err := p.stop(); err != nil {
				return err
			}
			if held := heldMessages(t, l.store); len(held) > 0 {
				return fmt.Errorf("the database holds %v", held)
			}
			return l.appliedOnce("m-1", "m-2", "m-3")
		}},
		{"a database outage while a suspect runs is no crash", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(1)...)
			l.useUp(1)
			first := l.start(untilCancelled, yekbar.Config{}, worker.Config{})
			runFor(time.Second)
			first.kill()
			runFor(2 * time.Minute)
			var cut atomic.Bool
			var p *process
			ready := make(chan struct{})
			p = l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				<-ready
				if !cut.Swap(true) {
					p.db.down.Store(true)
				}
				return apply(tx, m)
			}, yekbar.Config{}, worker.Config{MaxCrashes: 1})
			close(ready)
			runFor(10 * time.Minute)
			if twin {
				p.kill()
				p = l.start(applyAll, yekbar.Config{}, worker.Config{MaxCrashes: 1})
			}
			p.db.down.Store(false)
			runFor(10 * time.Minute)
			return errors.Join(p.stop(), l.appliedOnce("m-1"))
		}},
		{"a crash before COMMIT is noticed as soon as the message is delivered again", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			l.hidePlaces = twin
			defer sleep(5 * time.Minute) // until the killed processes have ended
			publish(t, l.broker, messages(1)...)
			l.useUp(1)
			for range 2 { // the first kill makes a redelivered message a suspect
				p := l.start(untilCancelled, yekbar.Config{}, worker.Config{Grace: time.Second})
				runFor(time.Second)
				p.kill()
				runFor(30 * time.Second) // the lease ends
			}
			p := l.start(applyAll, yekbar.Config{}, worker.Config{})
			runFor(time.Second)
			return errors.Join(l.appliedOnce("m-1"), p.stop())
		}},
		{"a process that lost its lease without noticing has not crashed", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(1)...)
			once := l.broker.Source(topic)
			if _, err := once.Receive(t.Context(), 1); err != nil {
				return err
			}
			if err := once.Close(t.Context()); err != nil { // the message is delivered again, as a suspect
				return err
			}
			var calls atomic.Int64
			slow, err := yekbar.NewConsumer("inventory", l.store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				if calls.Add(1) > 1 {
					return apply(tx, m)
				}

				// The other worker looks every five seconds. At the very moment of the rollback
				// it could count a crash: see rule 10 of the guarantees. So this ends in between.
				sleep(62 * time.Second)
				return errors.New("no price yet")
			}, yekbar.Config{Timeout: 2 * time.Minute})
			if err != nil {
				return err
			}
			look := func(p worker.Processor) worker.Processor {
				if twin {
					return wrongLook{p}
				}
				return p
			}
			_, stop := startWorker(t, unawareSource{l.broker.Source(topic)}, look(slow), worker.Config{MaxCrashes: 1, Concurrency: 1, Prefetch: 1})
			runFor(20 * time.Second)
			quick, err := yekbar.NewConsumer("inventory", l.store, applyAll, yekbar.Config{})
			if err != nil {
				return err
			}
			_, stopQuick := startWorker(t, l.broker.Source(topic), look(quick), worker.Config{MaxCrashes: 1, Concurrency: 1})
			l.broker.LoseLeases(topic)
			runFor(10 * time.Minute)
			return errors.Join(stop(), stopQuick(), l.appliedOnce("m-1"))
		}},
		{"if the broker's deliveries have no places, a start counts as a crash after StartTimeout", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			l.hidePlaces = true
			publish(t, l.broker, messages(1)...)
			l.useUp(1)
			yc := yekbar.Config{Timeout: 30 * time.Second}
			wc := worker.Config{MaxCrashes: 1, StartTimeout: 40 * time.Second}
			if twin {
				wc.StartTimeout = 0 // the default, 105 s
			}
			for range 2 { // the first kill makes a redelivered message a suspect
				p := l.start(untilCancelled, yc, wc)
				runFor(time.Second)
				p.kill()
				runFor(30 * time.Second) // the lease ends
			}
			p := l.start(applyAll, yc, wc)
			runFor(time.Second)
			if held := heldMessages(t, l.store); len(held) > 0 {
				return fmt.Errorf("before StartTimeout, the database holds %v", held)
			}
			runFor(20 * time.Second)
			if held := heldMessages(t, l.store); len(held) != 1 || held[0].Reason != yekbar.ReasonCrash {
				return fmt.Errorf("the database holds %v", held)
			}
			return p.stop()
		}},
		{"after a crash that followed COMMIT, the next delivery is acknowledged at once", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			l.hidePlaces = true
			defer sleep(5 * time.Minute) // until the killed processes have ended
			publish(t, l.broker, messages(1)...)
			l.useUp(1)
			first := l.start(untilCancelled, yekbar.Config{}, worker.Config{})
			runFor(time.Second)
			first.kill()
			runFor(30 * time.Second) // the lease ends
			second := l.start(applyAll, yekbar.Config{}, worker.Config{})
			second.db.commitTime.Store(int64(10 * time.Second)) // the process is killed before COMMIT returns
			runFor(time.Second)
			second.kill()
			runFor(30 * time.Second)
			if err := l.appliedOnce("m-1"); err != nil {
				return err
			}
			// One second is enough, although StartTimeout is 105 s.
			l.changeDatabase = func(d *database) { d.findsNoClaim = twin }
			l.hideClaims = twin
			p := l.start(applyAll, yekbar.Config{}, worker.Config{})
			runFor(time.Second)
			if c := l.broker.Counts(topic); c.Acked != 1 {
				return fmt.Errorf("the broker's counts are %+v", c)
			}
			return errors.Join(p.stop(), l.appliedOnce("m-1"))
		}},
		{"attempts are counted across restarts", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(1)...)
			var tries atomic.Int64
			for range 7 {
				p := l.start(func(context.Context, *memstore.Tx, *yekbar.Message) error {
					tries.Add(1)
					return errors.New("never")
				}, yekbar.Config{}, worker.Config{MaxAttempts: 5})
				synctest.Wait()
				sleep(500 * time.Millisecond)
				p.kill()
				sleep(20 * time.Minute)
				if twin {
					if err := l.store.ClearAttempts(t.Context(), "inventory", "m-1"); err != nil {
						return err
					}
				}
			}
			held := heldMessages(t, l.store)
			if len(held) != 1 || held[0].Reason != yekbar.ReasonAttempts || held[0].Attempts != 5 || tries.Load() != 5 {
				return fmt.Errorf("after %d attempts, the database holds %v", tries.Load(), held)
			}
			if !strings.Contains(strings.Join(held[0].Errors, ""), "never") {
				return fmt.Errorf("the dead message has the errors %q, want those of its attempts", held[0].Errors)
			}
			return nil
		}},
	})
}

// poisonAmongGoodMessages publishes 16 messages. One of them kills each process
// that handles it.
func poisonAmongGoodMessages(t *testing.T, twin bool) error { return poisonIn(newLab(t, nil), twin) }

func poisonIn(l *lab, twin bool) error {
	t := l.t
	if twin {
		l.changeDatabase = func(d *database) { d.forgetsStarts = true }
	}
	ms := messages(16)
	publish(t, l.broker, ms...)
	kills := runPoisoned(l, 20, func(m *yekbar.Message) bool { return m.ID == "m-5" }, worker.Config{})
	good := append(ids(ms[:4]), ids(ms[5:])...)
	held := heldMessages(t, l.store)
	if err := l.appliedOnce(good...); err != nil {
		return err
	}
	if len(held) != 1 || held[0].MessageID != "m-5" || held[0].Reason != yekbar.ReasonCrash || held[0].State != yekbar.StateDead {
		return fmt.Errorf("after %d kills, the database holds %v", kills, held)
	}
	if kills != 5 { // at the first two other messages ran too; then the message ran alone three times
		return fmt.Errorf("the message killed %d processes, want 5", kills)
	}
	if c := l.broker.Counts(topic); c.Acked != 16 {
		return fmt.Errorf("the broker's counts are %+v", c)
	}
	return nil
}

// runPoisoned runs one process after the other, at most as many as rounds says. A
// message for which poison returns true kills its process. The first process that
// lives for an hour is the last one.
func runPoisoned(l *lab, rounds int, poison func(m *yekbar.Message) bool, wc worker.Config) (kills int) {
	for range rounds {
		died := make(chan struct{}, 1)
		p := l.start(func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			if poison(m) {
				died <- struct{}{}
				<-ctx.Done()
				return ctx.Err()
			}
			select {
			case <-time.After(100 * time.Millisecond):
			case <-ctx.Done():
				return ctx.Err()
			}
			return apply(tx, m)
		}, yekbar.Config{}, wc)
		select {
		case <-died:
			kills++
			p.kill()
			continue
		case <-time.After(time.Hour):
		}
		if err := p.stop(); err != nil {
			l.t.Error(err)
		}
		break
	}
	sleep(5 * time.Minute) // until the killed processes have ended
	return kills
}

// An unawareSource doesn't report that a lease is lost.
type unawareSource struct{ broker.Source }

func (unawareSource) Unwrap() any { return nil }

func (s unawareSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := s.Source.Receive(ctx, limit)
	for i, d := range ds {
		ds[i] = unawareDelivery{d}
	}
	return ds, err
}

type unawareDelivery struct{ broker.Delivery }

func (unawareDelivery) Lost() <-chan struct{} { return nil }

func (unawareDelivery) Extend(context.Context) error { return nil }

// wrongLook always says that no transaction has a message's claim.
type wrongLook struct{ worker.Processor }

func (wrongLook) Look(context.Context, *yekbar.Message) (bool, error) { return false, nil }
