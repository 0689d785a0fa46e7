package worker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// The tests of this file have a broker that takes acknowledgements in order, and a distant database.

// serverQueue is how many messages Mosquitto keeps beyond the window.
const serverQueue = 1000

// An inOrderSource counts the deliveries that the broker must still take for unacknowledged.
type inOrderSource struct {
	broker.Source
	window int // 0: no limit

	mu       sync.Mutex
	pending  []*inOrderDelivery
	finished int
	changed  chan struct{}
}

type inOrderDelivery struct {
	broker.Delivery
	source *inOrderSource
	acked  bool
}

// A stampedSource is a windowedSource whose deliveries say when the broker has received them.
type stampedSource struct{ windowedSource }

type stampedDelivery struct{ *inOrderDelivery }

func (d stampedDelivery) ReceivedAt() time.Time { return d.Delivery.(broker.Stamped).ReceivedAt() }

func (s stampedSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := s.windowedSource.Receive(ctx, limit)
	for i, d := range ds {
		ds[i] = stampedDelivery{d.(*inOrderDelivery)}
	}
	return ds, err
}

// A windowedSource tells the worker of its window.
type windowedSource struct{ *inOrderSource }

func (s windowedSource) Window() int { return s.window }

// Unwrap hides the positions of membroker, which MQTT lacks.
func (s *inOrderSource) Unwrap() any { return nil }

func (s *inOrderSource) counts() (finished, pending int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.finished, len(s.pending)
}

func (s *inOrderSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	for s.window > 0 {
		if _, pending := s.counts(); pending < s.window {
			limit = min(limit, s.window-pending)
			break
		}
		select {
		case <-s.changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}

	ds, err := s.Source.Receive(ctx, limit)
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, d := range ds {
		s.pending = append(s.pending, &inOrderDelivery{Delivery: d, source: s})
		ds[i] = s.pending[len(s.pending)-1]
	}
	return ds, err
}

func (d *inOrderDelivery) Ack(ctx context.Context) error {
	if err := d.Delivery.Ack(ctx); err != nil {
		return err
	}

	s := d.source
	s.mu.Lock()
	defer s.mu.Unlock()
	d.acked = true
	for len(s.pending) > 0 && s.pending[0].acked {
		s.pending = s.pending[1:]
		s.finished++
	}

	select {
	case s.changed <- struct{}{}:
	default:
	}
	return nil
}

// A session is a consumer with such a source. It checks that each message is applied once, and in
// the order of its key.
type session struct {
	t      *testing.T
	store  distantStore
	broker *membroker.Broker
	source *inOrderSource
	worker *worker.Worker
	keyOf  func(n int) string

	// trouble runs at the beginning of each call of the handler.
	trouble func(n, call int) error

	sent     int
	dropped  int
	previous map[string]int // by key: the last message that was sent

	mu    sync.Mutex
	calls map[int]int
}

func withoutKeys(int) string { return "" }

func inKeys(keys int) func(int) string {
	return func(n int) string { return fmt.Sprint("key-", n%keys) }
}

func newSession(t *testing.T, window int, keyOf func(int) string) *session {
	caps := broker.Capabilities{AckInOrder: true, KeyAffinity: true, NackDelay: true, Order: broker.Total, Subscription: "events"}
	s := &session{
		t:        t,
		store:    newDistantStore(20),
		broker:   membroker.New(membroker.Config{Capabilities: caps}),
		keyOf:    keyOf,
		trouble:  func(int, int) error { return nil },
		previous: map[string]int{},
		calls:    map[int]int{},
	}
	s.source = &inOrderSource{Source: s.broker.Source(topic), window: window, changed: make(chan struct{}, 1)}
	return s
}

// sessionRate is how many messages a second the 16 handlers of a session can apply.
const sessionRate = int(16 * time.Second / (3 * oneTrip))

func (s *session) start() *session {
	s.worker = s.newWorker()
	runUntilTheEnd(s.t, s.worker)
	return s
}

func (s *session) newWorker() *worker.Worker {
	var source broker.Source = s.source
	if s.source.window > 0 {
		source = windowedSource{s.source}
	}

	consumer := must.Get(yekbar.NewConsumer("billing", s.store, s.handle, yekbar.Config{Logger: slog.New(slog.DiscardHandler)}))
	return must.Get(worker.New(source, consumer, quietWorker))
}

func (s *session) handle(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
	n := must.Get(strconv.Atoi(m.ID))
	s.mu.Lock()
	s.calls[n]++
	call := s.calls[n]
	s.mu.Unlock()

	<-time.After(oneTrip)
	if err := s.trouble(n, call); err != nil {
		return err
	}

	if _, applied := tx.Get(m.ID); applied {
		s.t.Errorf("message %d is applied twice", n)
	}
	if previous := string(m.Payload); previous != "0" {
		if _, applied := tx.Get(previous); !applied {
			s.t.Errorf("message %d overtakes message %s of its key", n, previous)
		}
	}
	return tx.Put(m.ID, []byte("applied"))
}

func (s *session) callsOf(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls[n]
}

// offer publishes so many messages a second, and returns how many were applied in a second.
func (s *session) offer(rate int, d time.Duration) (appliedRate int) {
	before := s.worker.Stats().Applied
	for range int(float64(rate) * d.Seconds()) {
		s.publish()
		<-time.After(time.Second / time.Duration(rate))
	}
	return int(float64(s.worker.Stats().Applied-before) / d.Seconds())
}

// publish sends the next message. Its payload names the previous message of its key.
func (s *session) publish() {
	finished, _ := s.source.counts()
	if s.source.window > 0 && s.sent-finished >= s.source.window+serverQueue {
		s.dropped++
		return
	}

	s.sent++
	key := s.keyOf(s.sent)
	m := &yekbar.Message{ID: strconv.Itoa(s.sent), Topic: topic, OrderingKey: key, Payload: fmt.Append(nil, s.previous[key])}
	if key != "" {
		s.previous[key] = s.sent
	}
	must.Succeed(s.t, s.broker.Publisher().Publish(s.t.Context(), []*yekbar.Message{m}))
}

func (s *session) held() (all []*yekbar.HeldMessage) {
	for h, err := range s.store.Held(s.t.Context(), yekbar.HeldFilter{Consumer: "billing"}) {
		must.Succeed(s.t, err)
		all = append(all, h)
	}
	return all
}

// wantAllApplied waits for all messages, and checks that nothing is left of them.
func (s *session) wantAllApplied() {
	s.t.Helper()
	for began := time.Now(); int(s.worker.Stats().Applied) < s.sent && time.Since(began) < 5*time.Minute; {
		<-time.After(time.Second)
	}
	<-time.After(time.Second)

	if applied := int(s.worker.Stats().Applied); applied != s.sent || s.dropped > 0 {
		s.t.Errorf("%d messages were dropped, and %d of the other %d were applied", s.dropped, applied, s.sent)
	}
	if left := s.held(); len(left) > 0 {
		s.t.Errorf("%d messages are still held, such as %+v", len(left), left[0])
	}
	must.Succeed(s.t, s.worker.Health())
}

// wantNormal checks that an ordinary load is applied without parking, after a while.
func (s *session) wantNormal(rate int) {
	s.t.Helper()
	s.offer(rate, 10*time.Second)
	before := s.worker.Stats().Parked
	s.offer(rate, 3*time.Second)
	if parked := s.worker.Stats().Parked - before; parked > 0 {
		s.t.Errorf("%d messages were parked under an ordinary load", parked)
	}
}

func forEachOrder(t *testing.T, test func(t *testing.T, keyOf func(int) string)) {
	for name, keyOf := range map[string]func(int) string{"without keys": withoutKeys, "with keys": inKeys(50)} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, keyOf) })
		})
	}
}

func TestAnOrdinaryLoadFillsNoWindow(t *testing.T) {
	forEachOrder(t, func(t *testing.T, keyOf func(int) string) {
		s := newSession(t, 128, keyOf).start()
		s.offer(250, 4*time.Second)
		s.wantAllApplied()

		if parked := s.worker.Stats().Parked; parked > 0 {
			t.Errorf("%d messages were parked, want none", parked)
		}
	})
}

func TestOneMessageDoesNotHoldTheWindow(t *testing.T) {
	testrun.Large(t)
	const troubled = 100
	errBusy := errors.New("the tariff service is busy")

	for _, c := range []struct {
		name    string
		trouble func(call int) error
		calls   int
	}{
		{name: "it fails", calls: 4, trouble: func(call int) error {
			if call < 4 {
				return yekbar.RetryAfter(errBusy, 4*time.Second)
			}
			return nil
		}},
		{name: "it runs for long", calls: 1, trouble: func(int) error {
			<-time.After(8 * time.Second)
			return nil
		}},
		{name: "it runs for long, and fails", calls: 2, trouble: func(call int) error {
			if call > 1 {
				return nil
			}
			<-time.After(8 * time.Second)
			return errBusy
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			forEachOrder(t, func(t *testing.T, keyOf func(int) string) {
				s := newSession(t, 128, keyOf)
				s.trouble = func(n, call int) error {
					if n != troubled {
						return nil
					}
					return c.trouble(call)
				}
				s.start().offer(250, 10*time.Second)
				s.wantNormal(250)
				s.wantAllApplied()

				if got := s.callsOf(troubled); got != c.calls {
					t.Errorf("its handler was called %d times, want %d", got, c.calls)
				}
			})
		})
	}
}

func TestASlowRedeliveryIsNotTakenForOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(t, 16, inKeys(1))
		s.trouble = func(n, _ int) error {
			if n == 1 {
				<-time.After(8 * time.Second)
			}
			return nil
		}

		s.publish()
		killed := s.broker.Source(topic)
		must.Get(killed.Receive(t.Context(), 1))
		must.Succeed(t, killed.Close(t.Context()))

		keyOf := func(*yekbar.Message) (string, error) { return "the key", nil }
		consumer := must.Get(yekbar.NewConsumer("billing", s.store, s.handle, yekbar.Config{OrderingKey: keyOf, Logger: quietWorker.Logger}))
		s.worker = must.Get(worker.New(stampedSource{windowedSource{s.source}}, consumer, quietWorker))
		runUntilTheEnd(t, s.worker)

		s.offer(10, 10*time.Second)
		s.wantAllApplied()
		if got := s.worker.Warnings(); warnsOf(got, "wrong order") || s.worker.Stats().Parked == 0 {
			t.Errorf("the warnings are %q; want none about the order, although later messages were parked", got)
		}
	})
}

func TestASlowMessageDiesUnderItsOwnID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(t, 128, withoutKeys)
		s.trouble = func(n, _ int) error {
			if n != 1 {
				return nil
			}
			<-time.After(6 * time.Second)
			return yekbar.Permanent(errors.New("no such tariff"))
		}
		s.start().offer(250, 8*time.Second)

		held := s.held()
		if len(held) != 1 || held[0].MessageID != "1" || held[0].State != yekbar.StateDead || s.dropped > 0 {
			t.Errorf("%d messages were dropped, and %+v are held; want only message 1, as dead", s.dropped, held)
		}
	})
}

// This is what a second replica sees, if both get every message.
func TestACopyInAnotherProcessDoesNotHoldTheWindow(t *testing.T) {
	forEachOrder(t, func(t *testing.T, keyOf func(int) string) {
		s := newSession(t, 128, keyOf).start()

		var other sync.WaitGroup
		other.Go(func() {
			claims := []yekbar.Claim{{Consumer: "billing", MessageID: "300"}}
			_, _ = s.store.Store.Attempt(t.Context(), claims, func(context.Context, *memstore.Tx, []int) error {
				<-time.After(9 * time.Second)
				return context.Canceled // the process is killed
			})
		})

		s.offer(2*sessionRate, time.Second)
		s.offer(250, 8*time.Second)
		other.Wait()
		s.wantAllApplied()
	})
}

func TestABurstPassesTheWindow(t *testing.T) {
	testrun.Large(t)
	forEachOrder(t, func(t *testing.T, keyOf func(int) string) {
		s := newSession(t, 1000, keyOf).start()
		s.offer(4000, time.Second)
		s.wantAllApplied()
	})
}

func TestAnOverloadedWindowKeepsItsRate(t *testing.T) {
	testrun.Large(t)
	forEachOrder(t, func(t *testing.T, keyOf func(int) string) {
		s := newSession(t, 1000, keyOf).start()
		s.offer(2*sessionRate, 3*time.Second)
		if got := s.offer(2*sessionRate, 4*time.Second); got < sessionRate*8/10 {
			t.Errorf("%d messages were applied in a second, want at least 80 %% of %d", got, sessionRate)
		}

		s.offer(sessionRate/4, 10*time.Second)
		s.wantNormal(sessionRate / 4)
		s.wantAllApplied()
	})
}

func TestAPausedConsumerKeepsItsWindowOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(t, 128, inKeys(50)).start()
		operator := yekbar.Actor{Name: "ann", Reason: "a repair"}

		must.Succeed(t, s.store.SetPaused(t.Context(), "billing", true, operator))
		<-time.After(3 * time.Second)
		if applied := s.offer(250, 6*time.Second); applied > 0 {
			t.Errorf("%d messages a second were applied in the pause", applied)
		}

		must.Succeed(t, s.store.SetPaused(t.Context(), "billing", false, operator))
		s.wantAllApplied()
	})
}

// slowKeySession has slow messages of one key, in front of many quick ones.
func slowKeySession(t *testing.T, slowTakes time.Duration) *session {
	s := newSession(t, 0, func(n int) string {
		if n <= slowMessages {
			return "slow"
		}
		return fmt.Sprint("key-", n)
	})
	s.trouble = func(n, _ int) error {
		if n <= slowMessages {
			<-time.After(slowTakes)
		}
		return nil
	}
	return s
}

const slowMessages = 100

// After a crash, the broker would deliver all messages again that stand behind the slow key.
func TestASlowKeyDoesNotHoldUpAcknowledgements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// With a slower handler the key would count as hot, and be parked for that reason.
		s := slowKeySession(t, 60*time.Millisecond).start()
		s.offer(250, 6*time.Second)

		if _, pending := s.source.counts(); pending > 100 {
			t.Errorf("%d of %d messages would come again", pending, s.sent)
		}
		s.wantAllApplied()
		if parked := s.worker.Stats().Parked; parked >= slowMessages {
			t.Errorf("%d messages were parked, want only some of the %d with the slow key", parked, slowMessages)
		}
	})
}

func TestAnOverdueMessageKeepsItsPause(t *testing.T) {
	for _, window := range []int{0, 128} {
		synctest.Test(t, func(t *testing.T) {
			const pause = 4 * time.Second // too short for the worker to park the message at once

			var failedAt time.Time
			s := newSession(t, window, withoutKeys)
			s.trouble = func(n, call int) error {
				switch {
				case n != 1:
					return nil
				case call == 1:
					failedAt = time.Now()
					return yekbar.RetryAfter(errors.New("the provider is busy"), pause)
				case time.Since(failedAt) < pause:
					t.Errorf("with a window of %d, the message runs again after %v, want %v", window, time.Since(failedAt), pause)
				}
				return nil
			}

			s.start().offer(250, 6*time.Second)
			s.wantAllApplied()
			if s.worker.Stats().Parked == 0 {
				t.Errorf("with a window of %d, the message was not parked", window)
			}
		})
	}
}

func TestAStoppingWorkerParksTheLineOfASlowKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := slowKeySession(t, 5*time.Second)
		s.worker = s.newWorker()
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { must.Succeed(t, s.worker.Run(ctx)) })

		s.offer(250, 3*time.Second)
		stop()
		running.Wait()

		if _, pending := s.source.counts(); pending > 100 {
			t.Errorf("%d of %d messages will come again", pending, s.sent)
		}
	})
}
