package worker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// TestDatabaseDoesNotFit has a database without a table that the handler needs.
func TestDatabaseDoesNotFit(t *testing.T) {
	prove(t, []guarantee{
		{"while a migration is missing, no message becomes dead", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			ms := messages(200)
			publish(t, l.broker, ms...)
			var migrated atomic.Bool
			p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				switch {
				case migrated.Load():
					return apply(tx, m)
				case twin:
					return errors.New("no table stock") // the twin's store doesn't recognize the error
				}
				return missingTable("stock")
			}, yekbar.Config{}, worker.Config{Concurrency: 4, MaxAttempts: 3, FailureLimit: failureLimit(twin)})
			runFor(time.Hour)
			during, unhealthy, s := l.broker.Counts(topic), p.w.Health(), p.w.Stats()
			migrated.Store(true)
			runFor(time.Hour)
			if err := p.stop(); err != nil {
				return err
			}
			if s.Pauses != 1 || unhealthy == nil || !strings.Contains(unhealthy.Error(), "no table stock") || p.w.Health() != nil {
				return fmt.Errorf("the worker's stats were %+v; Health returned %v before the migration and %v after it", s, unhealthy, p.w.Health()) //nolint:errorlint // the errors are shown, not wrapped
			}
			if during.Deliveries > 200+8 || during.MostHeld > 8 {
				return fmt.Errorf("after an hour without the migration, the broker's counts are %+v", during)
			}
			if held := heldMessages(t, l.store); len(held) > 0 {
				return fmt.Errorf("the database holds %v", held)
			}
			return l.appliedOnce(ids(ms)...)
		}},
		{"a missing table that few messages need doesn't pause the others", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			ms := messages(200)
			publish(t, l.broker, ms...)
			bad := func(m *yekbar.Message) bool { return strings.HasSuffix(m.ID, "0") }
			if twin {
				bad = func(*yekbar.Message) bool { return true }
			}
			var migrated atomic.Bool
			p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				if bad(m) && !migrated.Load() {
					return missingTable("refunds")
				}
				return apply(tx, m)
			}, yekbar.Config{}, worker.Config{Concurrency: 2})
			runFor(time.Minute)
			s := p.w.Stats()
			migrated.Store(true)
			runFor(time.Hour)
			if err := p.stop(); err != nil {
				return err
			}
			if s.Pauses != 0 || s.Applied != 180 || s.SetAside != 0 {
				return fmt.Errorf("the worker's stats were %+v", s)
			}
			return l.appliedOnce(ids(ms)...)
		}},
	})
}

// TestHandlerFailsForEveryMessage has a broken handler. Its messages are good.
func TestHandlerFailsForEveryMessage(t *testing.T) {
	testrun.Large(t)
	broken := errors.New("no price")
	prove(t, []guarantee{
		{"while the handler is broken, no message becomes dead", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			ms := messages(500)
			publish(t, l.broker, ms...)
			r := &faultyHandler{fails: func(*yekbar.Message) error { return broken }}
			p := l.start(r.handle, yekbar.Config{}, worker.Config{FailureLimit: failureLimit(twin)})
			runFor(time.Hour)
			unhealthy, s, n := p.w.Health(), p.w.Stats(), l.countDead()
			r.repaired.Store(true)
			runFor(time.Minute)
			if err := p.stop(); err != nil {
				return err
			}
			if n != 0 || s.Pauses != 1 || !errors.Is(unhealthy, broken) || !strings.Contains(unhealthy.Error(), "FailureLimit") || p.w.Health() != nil {
				return fmt.Errorf("%d messages were dead, and the worker's stats were %+v; Health returned %v before the handler was repaired and %v after it", n, s, unhealthy, p.w.Health()) //nolint:errorlint // the errors are shown, not wrapped
			}
			return l.appliedOnce(ids(ms)...)
		}},
		{"few messages are ever set aside if the errors are permanent and the unhealthy process is restarted", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			l.changeDatabase = func(d *database) { d.forgetsFailures = twin }
			publish(t, l.broker, messages(100)...)
			r := &faultyHandler{fails: func(*yekbar.Message) error { return yekbar.Permanent(broken) }}
			setAside := int64(0)
			for range 10 {
				p := l.start(r.handle, yekbar.Config{}, worker.Config{})
				runUntil(t, 10*time.Second, "an unhealthy worker", func() bool { return p.w.Health() != nil })
				if err := p.stop(); err != nil {
					return err
				}
				setAside += p.w.Stats().SetAside
			}
			if n := l.countDead(); n > 0 || setAside > 20 {
				return fmt.Errorf("%d messages were set aside, want at most 20; %d are still dead, want none", setAside, n)
			}
			return nil
		}},
		{"earlier attempts of a message are kept, and none is added", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(1)...)
			r := &faultyHandler{fails: func(*yekbar.Message) error { return broken }}
			p := l.start(r.handle, yekbar.Config{}, worker.Config{FailureLimit: failureLimit(twin)})
			runFor(20 * time.Second) // after 1, 2, 4 and 8 seconds
			before := heldMessages(t, l.store)
			publish(t, l.broker, messages(40)[1:]...)
			runFor(time.Hour)
			for _, h := range heldMessages(t, l.store) {
				if h.MessageID == "m-1" && len(before) == 1 && h.Attempts == before[0].Attempts && h.Attempts > 1 {
					return p.stop()
				}
			}
			return errors.Join(fmt.Errorf("the attempts of m-1 changed: before the pause, the database held %v, and then %v", before, heldMessages(t, l.store)), p.stop())
		}},
		{"messages that their producer made unusable don't count", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			var ms []*yekbar.Message
			for i := range 50 {
				ms = append(ms, &yekbar.Message{ID: "same", Payload: []byte{byte(i)}}, withoutID(fmt.Sprint(i)))
			}
			publish(t, l.broker, ms...)
			l.broker.PublishRaw(topic, []byte("{bad"))
			r := &faultyHandler{}
			if twin {
				r.fails = func(*yekbar.Message) error { return broken }
				publish(t, l.broker, messages(20)...)
			}
			p := l.start(r.handle, yekbar.Config{}, worker.Config{})
			runFor(time.Minute)
			if s, n := p.w.Stats(), l.countDead(); s.Pauses != 0 || n != 100 || p.w.Health() != nil {
				return errors.Join(fmt.Errorf("%d messages are dead, want 100; the worker's stats are %+v; Health returned %w", n, s, p.w.Health()), p.stop())
			}
			return p.stop()
		}},
		{"a good message behind many bad ones is reached", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			bad, good := messages(100), &yekbar.Message{ID: "good"}
			publish(t, l.broker, append(bad, good)...)
			r := &faultyHandler{fails: func(m *yekbar.Message) error {
				if m.ID != good.ID || twin {
					return yekbar.Permanent(broken)
				}
				return nil
			}}
			p := l.start(r.handle, yekbar.Config{}, worker.Config{})
			runFor(20 * time.Minute)
			return errors.Join(p.stop(), l.appliedOnce(good.ID))
		}},
		{"a single bad message is set aside", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(1)...)
			c := worker.Config{}
			if twin {
				c.FailureLimit = 1
			}
			r := &faultyHandler{fails: func(*yekbar.Message) error { return broken }}
			p := l.start(r.handle, yekbar.Config{}, c)
			runFor(time.Hour)
			if n := l.countDead(); n != 1 {
				return errors.Join(fmt.Errorf("%d messages are dead, want 1", n), p.stop())
			}
			return p.stop()
		}},
		{"the backlog of a held key is parked at the pace of probes, and is handled when the handler works again", func(t *testing.T, twin bool) error {
			l := newLab(t, withKeyAffinity)
			var ms []*yekbar.Message
			for i := range 20 {
				ms = append(ms, keyMessages(fmt.Sprint("K", i), 1)...)
			}
			publish(t, l.broker, ms...)
			r := &faultyHandler{fails: func(*yekbar.Message) error { return broken }}
			p := l.start(r.handle, yekbar.Config{}, worker.Config{FailureLimit: failureLimit(twin)})
			runFor(10 * time.Second) // until the consumer pauses itself
			backlog := keyMessages("A", 300)
			publish(t, l.broker, backlog...)
			ms = append(ms, backlog...)
			isHeld := func(h *yekbar.HeldMessage) bool { return h.Message.OrderingKey == "A" }
			for i := 0; i < 600 && !slices.ContainsFunc(heldMessages(t, l.store), isHeld); i++ {
				runFor(time.Second)
			}
			runFor(2 * time.Second)
			parked := len(heldMessages(t, l.store))
			r.repaired.Store(true)
			runFor(5 * time.Minute)
			if err := p.stop(); err != nil {
				return err
			}
			if parked > 200 {
				return fmt.Errorf("%d messages were parked, want at most 200", parked)
			}
			return l.appliedOnce(ids(ms)...)
		}},
		{"a new process with a working handler is healthy from the start", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(30)...)
			r := &faultyHandler{fails: func(*yekbar.Message) error { return yekbar.Permanent(broken) }}
			p := l.start(r.handle, yekbar.Config{}, worker.Config{})
			runFor(time.Minute)
			if err := p.stop(); err != nil {
				return err
			}
			if !twin {
				r = &faultyHandler{}
			}
			p = l.start(r.handle, yekbar.Config{}, worker.Config{})
			for range 60 {
				if err := p.w.Health(); err != nil {
					return errors.Join(err, p.stop())
				}
				runFor(time.Second)
			}
			return p.stop()
		}},
		{"without messages left to try, the consumer is healthy again", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(30)...)
			r := &faultyHandler{fails: func(*yekbar.Message) error { return broken }}
			p := l.start(r.handle, yekbar.Config{}, worker.Config{})
			runFor(10 * time.Minute)
			unhealthy := p.w.Health()
			for _, h := range heldMessages(t, l.store) {
				if twin {
					break
				}
				if err := l.store.Discard(t.Context(), h.Consumer, h.MessageID, storage.AnyVersion, operator); err != nil {
					return err
				}
			}
			runFor(10 * time.Minute)
			if unhealthy == nil || p.w.Health() != nil {
				return errors.Join(fmt.Errorf("Health returned %v while messages failed, and %v when none was left", unhealthy, p.w.Health()), p.stop()) //nolint:errorlint // the errors are shown, not wrapped
			}
			return p.stop()
		}},
	})
}

// A faultyHandler fails until it is repaired.
type faultyHandler struct {
	fails    func(m *yekbar.Message) error // returns the error of a message; nil: every message succeeds
	repaired atomic.Bool                   // fails is not asked any more
}

func (r *faultyHandler) handle(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
	if r.fails != nil && !r.repaired.Load() {
		if err := r.fails(m); err != nil {
			return err
		}
	}
	return apply(tx, m)
}

// countDead returns the number of dead messages.
func (l *lab) countDead() (n int) {
	for _, h := range heldMessages(l.t, l.store) {
		if h.State == yekbar.StateDead {
			n++
		}
	}
	return n
}
