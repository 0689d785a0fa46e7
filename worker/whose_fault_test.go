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

// TestAHealthyMessageDoesNotDie has faults that are not the message's.
func TestAHealthyMessageDoesNotDie(t *testing.T) {
	inLab(t, "it was given back nine times, and its one failure can't be recorded", func(l *lab) error {
		publish(t, l.broker, messages(1)...)
		for range 9 {
			source := l.broker.Source(topic)
			if _, err := source.Receive(t.Context(), 1); errors.Join(err, source.Close(t.Context())) != nil {
				return err
			}
		}
		store := &faultyStore{Store: l.store}
		store.failureHangs.Store(1)
		var calls atomic.Int64
		defer l.startOver(store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			if calls.Add(1) == 1 {
				return errors.New("not yet")
			}
			return apply(tx, m)
		}, worker.Config{FailureLimit: -1})()
		runFor(time.Hour)
		return l.appliedOnce("m-1")
	})
	inLab(t, "the server refuses BEGIN with an error that has no class", func(l *lab) error {
		publish(t, l.broker, messages(1)...)
		store := &faultyStore{Store: l.store}
		store.beginRefused.Store(30)
		defer l.startOver(store, applyAll, worker.Config{})()
		runFor(time.Hour)
		return l.appliedOnce("m-1")
	})
}

// TestLostConnections has handlers that break their own connection.
func TestLostConnections(t *testing.T) {
	// run publishes 16 messages whose handler returns failure, and a good one every second.
	run := func(l *lab, batch int, failure error, good int) (*process, error) {
		publish(t, l.broker, messages(16)...)
		p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			if err := apply(tx, m); err != nil || !strings.HasPrefix(m.ID, "m-") {
				return err
			}
			return failure
		}, yekbar.Config{}, worker.Config{Batch: batch, MaxAttempts: 3, Backoff: yekbar.Backoff{Max: 10 * time.Second}})
		for _, m := range keyMessages("good", good) {
			publish(t, l.broker, m)
			runFor(time.Second)
		}
		runFor(time.Minute)
		return p, l.appliedOnce(ids(keyMessages("good", good))...)
	}
	broke := fmt.Errorf("%w: bad connection", yekbar.ErrUnavailable)
	for _, batch := range []int{1, 10} {
		inLab(t, fmt.Sprintf("while others succeed they die, in batches of %d", batch), func(l *lab) error {
			p, err := run(l, batch, broke, 120)
			if n := l.countDead(); n != 16 {
				return errors.Join(err, fmt.Errorf("%d messages are dead, want 16", n))
			}
			return errors.Join(err, p.w.Health())
		})
	}
	inLab(t, "while nothing succeeds none dies, and Health tells", func(l *lab) error {
		p, _ := run(l, 1, broke, 0)
		runFor(5 * time.Minute)
		if l.countDead() != 0 || !errors.Is(p.w.Health(), broke) {
			return fmt.Errorf("%d messages are dead, want none; Health returned %w", l.countDead(), p.w.Health())
		}
		return nil
	})
	inLab(t, "redelivered messages that keep failing don't keep the worker to themselves", func(l *lab) error {
		publish(t, l.broker, messages(4)...)
		first := l.broker.Source(topic)
		_, err := first.Receive(t.Context(), 4)
		err = errors.Join(err, first.Close(t.Context()))
		publish(t, l.broker, &yekbar.Message{ID: "good"})
		l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			sleep(time.Second)
			if m.ID != "good" {
				return broke
			}
			return apply(tx, m)
		}, yekbar.Config{}, worker.Config{Backoff: yekbar.Backoff{Max: time.Second}})
		runFor(time.Minute)
		return errors.Join(err, l.appliedOnce("good"))
	})
	inLab(t, "a missing table is never their fault", func(l *lab) error {
		_, err := run(l, 1, missingTable("refunds"), 120)
		if n := l.countDead(); n != 0 {
			return fmt.Errorf("%d messages are dead, want none", n)
		}
		return err
	})
}

// TestABurstOfBadMessages puts a good message behind 1,000 bad ones.
func TestABurstOfBadMessages(t *testing.T) {
	testrun.Large(t)
	type order struct{ Amount int }
	handle := yekbar.ByType(map[string]handler{"order": yekbar.JSON(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message, o order) error {
		if o.Amount < 0 {
			return yekbar.Permanent(errors.New("no such amount"))
		}
		return apply(tx, m)
	})})
	for name, test := range map[string]struct {
		bad    yekbar.Message
		order  worker.Order
		pauses int64
	}{
		"no JSON":                 {yekbar.Message{Type: "order", Payload: []byte("<xml>")}, worker.Unordered, 0},
		"no JSON, of one key":     {yekbar.Message{Type: "order", Payload: []byte("<xml>")}, worker.ByKey, 0},
		"a new type, in sequence": {yekbar.Message{Type: "refund"}, worker.Strict, 0},
		"refused by the handler":  {yekbar.Message{Type: "order", Payload: []byte(`{"Amount":-1}`)}, worker.Unordered, 1},
	} {
		inLab(t, name, func(l *lab) error {
			ms := keyMessages("A", 1001)
			for _, m := range ms {
				m.Type, m.Payload = test.bad.Type, test.bad.Payload
			}
			ms[1000].Type, ms[1000].Payload = "order", []byte("{}")
			publish(t, l.broker, ms...)
			p := l.start(handle, yekbar.Config{}, worker.Config{Order: test.order, SingleProcess: true, DeadKeys: worker.GoOn})
			runFor(10 * time.Second)
			err := l.appliedOnce("A-1001")
			runFor(2 * time.Minute)
			if l.countDead() != 1000 || p.w.Stats().Pauses != test.pauses {
				return errors.Join(err, fmt.Errorf("%d messages are dead, want 1000; the worker's stats are %+v", l.countDead(), p.w.Stats()))
			}
			return errors.Join(err, p.w.Health())
		})
	}
}

// TestVictimsOfABrokenRelease checks which dead messages come back when a consumer pauses
// itself.
func TestVictimsOfABrokenRelease(t *testing.T) {
	permanent := func(context.Context, *memstore.Tx, *yekbar.Message) error {
		return yekbar.Permanent(errors.New("no price"))
	}
	logged := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		return errors.Join(apply(tx, m), appendToKeyLog(tx, m))
	}
	// With one ordering key, a broken release shows only if later messages pass a dead one.
	byKey := worker.Config{Order: worker.ByKey, SingleProcess: true, MaxAttempts: 1, DeadKeys: worker.GoOn}
	for name, broken := range map[string]handler{
		"permanent errors": permanent,
		"other errors":     func(context.Context, *memstore.Tx, *yekbar.Message) error { return errors.New("no price") },
		"no handler fits":  yekbar.ByType(map[string]handler{"misspelt": applyAll}),
	} {
		inLab(t, "all are applied in order by the next release: "+name, func(l *lab) error {
			ms := keyMessages("A", 40)
			publish(t, l.broker, ms...)
			p := l.start(broken, yekbar.Config{}, byKey)
			runFor(time.Minute)
			if l.countDead() != 0 || p.w.Health() == nil {
				return fmt.Errorf("%d messages are dead, want none; Health returned %w", l.countDead(), p.w.Health())
			}
			err := p.stop()
			l.start(logged, yekbar.Config{}, byKey)
			runFor(5 * time.Minute)
			if l.keyLog("A") != strings.Join(ids(ms), " ") {
				return fmt.Errorf("the messages took effect as %q", l.keyLog("A"))
			}
			return err
		})
	}
	inLab(t, "those of an earlier process too, but no others", func(l *lab) error {
		var errs []error
		run := func(h handler, ms ...*yekbar.Message) {
			publish(t, l.broker, ms...)
			p := l.start(h, yekbar.Config{}, worker.Config{})
			runFor(time.Minute)
			errs = append(errs, p.stop())
		}
		ms := messages(40)
		run(permanent, &yekbar.Message{ID: "before the last success"})
		run(applyAll, &yekbar.Message{ID: "conflict"})
		run(permanent, append(ms[:10:10], &yekbar.Message{ID: "conflict", Payload: []byte("other")}, &yekbar.Message{ID: "discarded"})...)
		errs = append(errs, l.store.Discard(t.Context(), "inventory", "discarded", storage.AnyVersion, operator))
		run(permanent, ms[10:]...)
		run(applyAll)
		var dead []string
		for _, h := range heldMessages(t, l.store) {
			dead = append(dead, h.Message.ID)
		}
		if want := []string{"before the last success", "conflict"}; !slices.Equal(dead, want) || l.effects("discarded") != 0 {
			errs = append(errs, fmt.Errorf("%q are held, want %q; the discarded one took effect %d times", dead, want, l.effects("discarded")))
		}
		return errors.Join(append(errs, l.appliedOnce(ids(ms)...))...)
	})
}
