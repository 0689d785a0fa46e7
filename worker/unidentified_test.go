package worker_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

var errRegistry = errors.New("the schema registry is away")

// needRegistry has, for each function of a Config, one in which it fails as ask does.
var needRegistry = map[string]func(ask func() error) yekbar.Config{
	"ID": func(ask func() error) yekbar.Config {
		return yekbar.Config{ID: func(m *yekbar.Message) (string, string, error) { return "", m.ID, ask() }}
	},
	"panic in ID": func(ask func() error) yekbar.Config {
		return yekbar.Config{ID: func(m *yekbar.Message) (string, string, error) { return orPanic(ask()), m.ID, nil }}
	},
	"panic in Scope": func(ask func() error) yekbar.Config {
		return yekbar.Config{Scope: func(*yekbar.Message) string { return orPanic(ask()) }}
	},
	"Entity": func(ask func() error) yekbar.Config {
		return yekbar.Config{Entity: func(m *yekbar.Message) (yekbar.Entity, error) { return yekbar.Entity{Name: m.ID}, ask() }}
	},
}

func orPanic(err error) string {
	if err != nil {
		panic(err)
	}
	return ""
}

func failFor(d time.Duration, err error) func() error {
	back := time.Now().Add(d)
	return func() error {
		if time.Now().Before(back) {
			return err
		}
		return nil
	}
}

func TestRetryAfterFromTheConfigIsARetry(t *testing.T) {
	for name, config := range needRegistry {
		for _, batch := range []int{1, 10} {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, nil)
				publish(t, l.broker, slices.Concat(messages(60), messages(60))...)
				p := l.start(applyAll, config(failFor(time.Minute, yekbar.RetryAfter(errRegistry, time.Second))), worker.Config{Batch: batch})
				runFor(5 * time.Minute)
				if err, s := l.appliedOnce(ids(messages(60))...), p.w.Stats(); err != nil || s.SetAside > 0 || name != "Entity" && s.Parked > 0 {
					t.Errorf("%s, batches of %d: %d died and %d were parked; %v", name, batch, s.SetAside, s.Parked, err)
				}
			})
		}
	}
}

func TestCopiesThatDiedWithoutTheirIDAreReplayedOnce(t *testing.T) {
	for name, config := range needRegistry {
		for _, failure := range []error{errRegistry, yekbar.RetryAfter(errRegistry, time.Second)} {
			synctest.Test(t, func(t *testing.T) {
				l, ms := newLab(t, nil), messages(9)
				replayAll := func() {
					for _, h := range heldMessages(t, l.store) {
						if err := l.store.Replay(t.Context(), h.Consumer, h.MessageID, storage.AnyVersion, nil, operator); err != nil {
							t.Fatal(name, err)
						}
					}
					runFor(time.Minute)
				}
				publish(t, l.broker, slices.Concat(ms, ms)...)
				l.start(applyAll, config(failFor(2*time.Minute, failure)), worker.Config{MaxAttempts: 3})
				runFor(time.Minute)
				replayAll() // too early
				if n := len(heldMessages(t, l.store)); n < len(ms) {
					t.Errorf("%s: %d messages are dead, want all", name, n)
				}
				publish(t, l.broker, ms[:3]...)
				runFor(time.Minute)
				replayAll()
				publish(t, l.broker, ms[6:]...)
				runFor(time.Minute)
				if err, held := l.appliedOnce(ids(ms)...), heldMessages(t, l.store); err != nil || len(held) > 0 {
					t.Errorf("%s: %v; held: %v", name, err, held)
				}
			})
		}
	}
}

func TestAnIDThatFailsOnceKeepsTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, first := newLab(t, withKeyAffinity), failFor(time.Second, yekbar.RetryAfter(errRegistry, time.Minute))
		publish(t, l.broker, keyMessages("A", 3)...)
		var failed atomic.Bool
		l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			if m.ID == "A-1" && first() != nil {
				return first()
			}
			return appendToKeyLog(tx, m)
		}, yekbar.Config{ID: func(m *yekbar.Message) (string, string, error) {
			if m.ID == "A-2" && !failed.Swap(true) {
				return "", "", yekbar.RetryAfter(errRegistry, time.Second)
			}
			return "", m.ID, nil
		}}, worker.Config{Order: worker.ByKey})
		runFor(2 * time.Minute)
		if got := l.keyLog("A"); got != "A-1 A-2 A-3" {
			t.Errorf("the order is %q", got)
		}
	})
}

func TestAMessageWithoutItsIDDoesNotKeepAConsumerPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		publish(t, l.broker, keyMessages("bad", 2)...)
		l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			if m.OrderingKey == "bad" {
				return errors.New("bad")
			}
			return apply(tx, m)
		}, yekbar.Config{ID: func(m *yekbar.Message) (string, string, error) {
			if m.ID == "" {
				return "", "", yekbar.RetryAfter(errRegistry, time.Second)
			}
			return "", m.ID, nil
		}}, worker.Config{FailureLimit: 2, MaxAttempts: 3})
		for _, m := range []*yekbar.Message{withoutID("x"), {ID: "good"}} {
			runFor(time.Minute)
			publish(t, l.broker, m)
		}
		runFor(10 * time.Minute)
		if err := l.appliedOnce("good"); err != nil {
			t.Error(err)
		}
	})
}
