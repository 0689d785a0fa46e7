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
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/handling"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// large returns a message that a lab with smallDatabase can't store.
func large(id, key string) *yekbar.Message {
	return &yekbar.Message{ID: id, OrderingKey: key, Payload: []byte(strings.Repeat("x", 101) + id)}
}

// smallDatabase lets Hold refuse more than 100 bytes, until the test changes the limit.
func (l *lab) smallDatabase() (limit, refusals *atomic.Int64) {
	limit, refusals = new(atomic.Int64), new(atomic.Int64)
	limit.Store(100)
	l.changeDatabase = func(d *database) {
		d.refuseHold = func(h *yekbar.HeldMessage) error {
			if int64(len(h.Message.Payload)+len(h.Raw)) <= limit.Load() {
				return nil
			}
			refusals.Add(1)
			return fmt.Errorf("%w: the limit is 100 bytes", yekbar.ErrTooLarge)
		}
	}
	return limit, refusals
}

// failLarge returns a handler that fails for large messages while fail has an error.
func failLarge(fail *atomic.Pointer[error]) handler {
	return func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if err := fail.Load(); err != nil && len(m.Payload) > 100 {
			return *err
		}
		return errors.Join(apply(tx, m), appendToKeyLog(tx, m))
	}
}

func failing(err error) *atomic.Pointer[error] {
	var p atomic.Pointer[error]
	p.Store(&err)
	return &p
}

var errNoArticle = errors.New("no such article")

func TestAMessageThatIsTooLargeStaysWithTheBroker(t *testing.T) {
	for name, test := range map[string]struct {
		id     string
		err    error
		reason string
	}{
		"permanent":        {"large", yekbar.Permanent(errNoArticle), yekbar.ReasonPermanent},
		"attempts":         {"large", errNoArticle, yekbar.ReasonAttempts},
		"conflict":         {"m-1", nil, yekbar.ReasonConflict},
		"no ID":            {"", nil, yekbar.ReasonIdentity},
		"left transaction": {"large", &yekbar.BoundaryError{What: "COMMIT", Escaped: true}, yekbar.ReasonBoundary},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, nil)
				limit, refusals := l.smallDatabase()
				var log strings.Builder
				p := l.start(failLarge(failing(test.err)), yekbar.Config{},
					worker.Config{Concurrency: 1, Logger: logTo(&log), Backoff: yekbar.Backoff{Min: time.Millisecond, Max: 10 * time.Millisecond}})
				ms := messages(20)
				publish(t, l.broker, ms[0], large(test.id, ""))
				runFor(10 * time.Minute)
				publish(t, l.broker, ms[1:]...)
				runFor(time.Second)
				if err := l.appliedOnce(ids(ms)...); err != nil || l.broker.Counts(topic).Acked != len(ms) {
					t.Errorf("the others must be acknowledged, and only they: %+v, %v", l.broker.Counts(topic), err)
				}
				if n := refusals.Load(); n > 30 {
					t.Errorf("the worker tried %d times in ten minutes to store it", n)
				}
				if err := p.w.Health(); !errors.Is(err, yekbar.ErrTooLarge) || errors.Is(err, yekbar.ErrUnavailable) {
					t.Errorf("Health returned %v", err)
				}

				limit.Store(1000)
				runFor(5 * time.Minute)
				if held := heldMessages(t, l.store); len(held) != 1 || held[0].Reason != test.reason || l.broker.Counts(topic).Acked != len(ms)+1 {
					t.Errorf("with a higher limit the database holds %v, and the broker counts %+v", held, l.broker.Counts(topic))
				}
				if err := errors.Join(p.w.Health(), p.stop()); err != nil {
					t.Error(err)
				}
				if text := log.String(); !strings.Contains(text, "the limit is 100 bytes") || strings.Contains(text, "unavailable") {
					t.Errorf("the log is:\n%.2000s", text)
				}
			})
		})
	}
}

// There are more such messages than Prefetch, and each must wait in the worker.
func TestMessagesThatAreTooLargeHoldUpOnlyTheirKeys(t *testing.T) {
	for _, batch := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, func(c *broker.Capabilities) { c.KeyAffinity, c.NackDelay = true, false })
			l.smallDatabase()
			fail, keys := failing(yekbar.Permanent(errNoArticle)), strings.Fields("A B C D E F G")
			for _, key := range keys {
				publish(t, l.broker, large(key+"-0", key), keyMessages(key, 1)[0])
			}
			publish(t, l.broker, keyMessages("Z", 3)...)
			p := l.start(failLarge(fail), yekbar.Config{}, worker.Config{Concurrency: 1, Batch: batch})
			runFor(time.Minute)
			if l.keyLog("Z") != "Z-1 Z-2 Z-3" || l.keyLog("A") != "" {
				t.Errorf("key Z has %q, and key A has %q", l.keyLog("Z"), l.keyLog("A"))
			}
			fail.Store(nil)
			runFor(3 * time.Minute)
			for _, key := range keys {
				if want := key + "-0 " + key + "-1"; l.keyLog(key) != want {
					t.Errorf("after the handler was corrected, key %s has %q, want %q", key, l.keyLog(key), want)
				}
			}
			if err := p.w.Health(); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestAMessageThatIsTooLargeWaitsBehindAParkedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, withKeyAffinity)
		l.smallDatabase()
		publish(t, l.broker, keyMessages("A", 1)[0], large("A-2", "A"), keyMessages("A", 3)[2])
		began := time.Now()
		p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			if m.ID == "A-1" && time.Since(began) < time.Minute {
				return yekbar.RetryAfter(errNoArticle, 2*time.Minute)
			}
			return appendToKeyLog(tx, m)
		}, yekbar.Config{}, worker.Config{})
		runFor(time.Minute)
		if err := p.w.Health(); err != nil {
			t.Errorf("nobody needs to act, but Health returned %v", err)
		}
		runFor(3 * time.Minute)
		if l.keyLog("A") != "A-1 A-2 A-3" {
			t.Errorf("the messages were applied as %q", l.keyLog("A"))
		}
	})
}

// It has used up its attempts, but there is no dead letter that a person could replay.
func TestAMessageThatIsTooLargeGetsTheCorrectedHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		l.smallDatabase()
		publish(t, l.broker, large("large", ""))
		p := l.start(failLarge(failing(errNoArticle)), yekbar.Config{}, worker.Config{MaxAttempts: 2})
		runFor(time.Minute)
		if err := p.stop(); err != nil {
			t.Fatal(err)
		}
		l.start(applyAll, yekbar.Config{}, worker.Config{MaxAttempts: 2})
		runFor(time.Minute)
		if err := l.appliedOnce("large"); err != nil {
			t.Error(err)
		}
	})
}

func TestAMessageThatIsTooLargeKillsNoMoreProcesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		limit, _ := l.smallDatabase()
		publish(t, l.broker, large("large", ""))
		var running atomic.Pointer[process]
		kills := 0
		for range 10 {
			if p := running.Load(); p == nil || p.killed.Load() {
				running.Store(l.start(func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
					sleep(time.Second)
					if m.ID == "large" {
						running.Load().kill()
						kills++
					}
					return applyAll(ctx, tx, m)
				}, yekbar.Config{}, worker.Config{}))
			}
			runFor(3 * time.Minute)
		}
		publish(t, l.broker, messages(1)...)
		runFor(time.Minute)
		if err := l.appliedOnce("m-1"); err != nil || kills != 5 || l.broker.Counts(topic).Acked != 1 {
			t.Errorf("%d processes were killed, and the broker counts %+v: %v", kills, l.broker.Counts(topic), err)
		}
		limit.Store(1000)
		runFor(3 * time.Minute)
		if held := heldMessages(t, l.store); len(held) != 1 || held[0].Reason != yekbar.ReasonCrash {
			t.Errorf("with a higher limit the database holds %v", held)
		}
	})
}

// Each attempt would cost a handler, until none is left for the other messages. As with
// sqlstore, the stuck handler doesn't keep the claim.
func TestAMessageThatIsTooLargeUsesUpNoMoreHandlers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		limit, _ := l.smallDatabase()
		db := &database{Store: l.store, killed: new(atomic.Bool)}
		l.changeDatabase(db)
		publish(t, l.broker, large("large", ""))
		release := make(chan struct{})
		c := &fakeConsumer{store: db, process: func(ctx context.Context, m *yekbar.Message) error {
			defer handling.Begin(handling.WatcherOf(ctx, "inventory"), m, time.Second)()
			if m.ID == "large" {
				<-release
			}
			return ctx.Err()
		}}
		w, stop := startWorker(t, l.broker.Source(topic), c, worker.Config{Concurrency: 2, MaxAttempts: 2})
		runFor(20 * time.Minute)
		publish(t, l.broker, messages(1)...)
		runFor(time.Minute)
		if s := w.Stats(); s.Stuck != 2 || s.Applied != 1 || !errors.Is(w.Health(), yekbar.ErrTooLarge) {
			t.Errorf("%d handlers were stuck, %d other messages were applied, and Health returned %v", s.Stuck, s.Applied, w.Health())
		}
		limit.Store(1000)
		runFor(3 * time.Minute)
		if held := heldMessages(t, l.store); len(held) != 1 || held[0].Reason != yekbar.ReasonAttempts || held[0].Attempts != 2 {
			t.Errorf("with a higher limit the database holds %v", held)
		}
		close(release)
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

func TestAMessageThatIsTooLargeLetsAPausedConsumerGoOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		l.smallDatabase()
		publish(t, l.broker, large("a", ""), large("b", ""), large("c", ""))
		l.start(failLarge(failing(errNoArticle)), yekbar.Config{}, worker.Config{FailureLimit: 3})
		runFor(time.Minute)
		publish(t, l.broker, messages(5)...)
		runFor(time.Minute)
		if err := l.appliedOnce(ids(messages(5))...); err != nil {
			t.Error(err)
		}
	})
}

// Somebody has lowered the limit since the message was parked.
func TestAParkedMessageThatIsTooLargeLetsOthersBeTaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		l.smallDatabase()
		for i, m := range []*yekbar.Message{large("large", ""), {ID: "small"}} {
			h := &yekbar.HeldMessage{Consumer: "inventory", MessageID: m.ID, Message: *m, State: yekbar.StateParked, Delay: time.Duration(i) * time.Minute}
			if _, err := l.store.Hold(t.Context(), h, storage.AnyVersion); err != nil {
				t.Fatal(err)
			}
		}
		fail := failing(errNoArticle)
		l.start(failLarge(fail), yekbar.Config{}, worker.Config{Concurrency: 1})
		runFor(2 * time.Minute)
		err := l.appliedOnce("small")
		fail.Store(nil)
		runFor(2 * time.Minute)
		if err = errors.Join(err, l.appliedOnce("large")); err != nil {
			t.Error(err)
		}
	})
}

func TestLargeMessagesAreFetchedByTheirBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src := &heavySource{Source: newBroker(t).Source(topic), header: yekbar.Header{{Value: make([]byte, 10<<20)}}}
		slow := &fakeConsumer{store: memtest.New(), process: func(context.Context, *yekbar.Message) error {
			sleep(100 * time.Millisecond)
			return nil
		}}
		_, stop := startWorker(t, src, slow, worker.Config{Concurrency: 4, Prefetch: 1000})
		runFor(10 * time.Second)
		if err := stop(); err != nil {
			t.Fatal(err)
		}
		if most, acked := src.most.Load(), src.acked.Load(); most > 30 || acked < 390 {
			t.Errorf("the worker held up to %d messages of 10 MiB, and acknowledged %d of 400 that it had time for", most, acked)
		}
	})
}

func TestUndecodableMessagesAreFetchedByTheirBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src := &heavySource{Source: newBroker(t).Source(topic), raw: make([]byte, 10<<20)}
		db := &database{Store: memtest.New(), killed: new(atomic.Bool)}
		db.holdAnswerTime.Store(int64(2 * time.Second))
		_, stop := startWorker(t, src, &fakeConsumer{store: db}, worker.Config{Concurrency: 1, Prefetch: 1000})
		runFor(time.Second)
		if err := stop(); err != nil {
			t.Fatal(err)
		}
		if most := src.most.Load(); most > 30 {
			t.Errorf("the worker held up to %d messages of 10 MiB", most)
		}
	})
}

// A heavySource delivers messages that share one header: first one, then as many as
// the worker asks for.
type heavySource struct {
	broker.Source
	header                 yekbar.Header
	raw                    []byte // if set, they can't be decoded
	delivered, acked, most atomic.Int64
}

func (*heavySource) Unwrap() any { return nil }

func (s *heavySource) Receive(ctx context.Context, limit int) (ds []broker.Delivery, _ error) {
	if s.delivered.Load() == 0 {
		limit = 1
	}
	for range limit {
		n := s.delivered.Add(1)
		s.most.Store(max(s.most.Load(), n-s.acked.Load()))
		ds = append(ds, heavyDelivery{s: s, m: &yekbar.Message{ID: fmt.Sprint(n), Header: s.header}})
	}
	return ds, ctx.Err()
}

type heavyDelivery struct {
	broker.Delivery
	s *heavySource
	m *yekbar.Message
}

func (d heavyDelivery) Message() (*yekbar.Message, error) {
	if d.s.raw != nil {
		return nil, errors.New("it is garbled")
	}
	return d.m, nil
}

func (d heavyDelivery) Raw() []byte                             { return d.s.raw }
func (d heavyDelivery) Coordinates() string                     { return d.m.ID }
func (heavyDelivery) Attempt() (int, bool)                      { return 1, false }
func (heavyDelivery) Lost() <-chan struct{}                     { return nil }
func (heavyDelivery) Extend(context.Context) error              { return nil }
func (heavyDelivery) Nack(context.Context, time.Duration) error { return nil }
func (d heavyDelivery) Ack(context.Context) error               { d.s.acked.Add(1); return nil }
