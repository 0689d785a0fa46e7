package worker_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func TestDeadMessagesAreSetAside(t *testing.T) {
	const place = "" // the ID is made of the message's place in the broker
	for _, test := range []struct {
		name, reason string
		err          error  // the handler's
		id           string // under which the message is held
		attempts     int
	}{
		{"permanent", yekbar.ReasonPermanent, yekbar.Permanent(errors.New("no such article")), "m-1", 1},
		{"conflict", yekbar.ReasonConflict, &yekbar.ConflictError{MessageID: "m-1", Received: []byte{1, 2}}, place, 1},
		{"missing ID", yekbar.ReasonIdentity, nil, place, 1},
		{"attempts", yekbar.ReasonAttempts, errors.New("never works"), "m-1", 10},
		{"timeout", yekbar.ReasonAttempts, fmt.Errorf("%w: slow", yekbar.ErrTimeout), "m-1", 10},
		{"COMMIT in the handler", yekbar.ReasonAttempts, &yekbar.BoundaryError{What: "COMMIT"}, "m-1", 10},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBroker(t)
				m := &yekbar.Message{ID: "m-1", Header: yekbar.Header{{Name: "a", Value: []byte{0xff}}}, Payload: []byte("x")}
				if test.name == "missing ID" {
					m.ID = ""
				}
				publish(t, b, m)
				store := memtest.New()
				p := &fakeConsumer{store: store, process: func(context.Context, *yekbar.Message) error { return test.err }}
				_, stop := startWorker(t, b.Source(topic), p, worker.Config{})
				runFor(3 * time.Hour)
				held := heldMessages(t, store)
				if len(held) != 1 {
					t.Fatalf("the database holds %d messages, want 1", len(held))
				}
				got := held[0]
				want := test.id
				if want == place {
					want = messageids.Held([]byte("orders 1\x00" + string(got.Raw)))
				}
				if got.Reason != test.reason || got.MessageID != want || got.State != yekbar.StateDead || got.Attempts != test.attempts ||
					len(got.Errors) != test.attempts || string(got.Message.Payload) != "x" || got.Message.Header.Get("a") != "\xff" || got.Consumer != "inventory" {
					t.Errorf("the database holds %+v", got)
				}
				if c := b.Counts(topic); c.Acked != 1 || c.Deliveries != 1 {
					t.Errorf("the broker's counts are %+v", c)
				}
				if err := stop(); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// TestUnusableMessagesAreSetAside runs a real consumer over messages that it can't
// handle. Each one is stored as dead with its reason, and acknowledged.
func TestUnusableMessagesAreSetAside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		publish(t, b,
			&yekbar.Message{ID: "m-1", Payload: []byte("a")},
			&yekbar.Message{ID: "m-1", Payload: []byte("b")}, // the ID of the first one
			&yekbar.Message{ID: " ", Payload: []byte("c")},
			&yekbar.Message{ID: "bad", Payload: []byte("d")},
			&yekbar.Message{ID: "panics", Payload: []byte("e")},
		)
		b.PublishRaw(topic, []byte("{bad"))
		store := memtest.New()
		consumer, err := yekbar.NewConsumer("inventory", store, func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error {
			switch m.ID {
			case "bad":
				return yekbar.Permanent(errors.New("no such article"))
			case "panics":
				panic("a bug")
			}
			return nil
		}, yekbar.Config{})
		if err != nil {
			t.Fatal(err)
		}
		_, stop := startWorker(t, b.Source(topic), consumer, worker.Config{Concurrency: 1, Prefetch: 1})
		runFor(3 * time.Hour)
		reasons := map[string]string{}
		for h, err := range store.Held(t.Context(), yekbar.HeldFilter{}) {
			if err != nil {
				t.Fatal(err)
			}
			reasons[h.Reason] = string(h.Message.Payload) + string(h.Raw[:min(len(h.Raw), 4)])
		}
		for _, reason := range []string{yekbar.ReasonConflict, yekbar.ReasonIdentity, yekbar.ReasonPermanent, yekbar.ReasonAttempts, yekbar.ReasonUndecodable} {
			if _, ok := reasons[reason]; !ok {
				t.Errorf("no message is held with the reason %q, only with %v", reason, reasons)
			}
		}
		if c := b.Counts(topic); c.Acked != 6 {
			t.Errorf("the broker's counts are %+v", c)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

func TestUndecodableMessageIsStoredWithItsBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		b.PublishRaw(topic, []byte("{bad"))
		publish(t, b, messages(1)...)
		store := memtest.New()
		p := &fakeConsumer{store: store}
		_, stop := startWorker(t, b.Source(topic), p, worker.Config{})
		runFor(time.Second)
		held := heldMessages(t, store)
		if len(held) != 1 || held[0].Reason != yekbar.ReasonUndecodable || string(held[0].Raw) != "{bad" || held[0].MessageID != messageids.Held([]byte("orders 1\x00{bad")) {
			t.Errorf("the database holds %v", held)
		}
		if c := b.Counts(topic); c.Acked != 2 {
			t.Errorf("the broker's counts are %+v", c)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

// TestEqualMessagesWithoutAnIDAreBothKept publishes two equal messages. They may
// be two different orders.
func TestEqualMessagesWithoutAnIDAreBothKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, &yekbar.Message{Payload: []byte("x")}, &yekbar.Message{Payload: []byte("x")})
		store := memtest.New()
		_, stop := startWorker(t, b.Source(topic), &fakeConsumer{store: store}, worker.Config{})
		runFor(time.Second)
		held := map[string]bool{}
		for _, one := range heldMessages(t, store) {
			held[one.MessageID] = true
		}
		if c := b.Counts(topic); len(held) != 2 || c.Acked != 2 {
			t.Errorf("the held IDs are %v, want two; the broker's counts are %+v", held, c)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

func TestNotAcknowledgedWhenSettingAsideFails(t *testing.T) {
	for _, failure := range []error{errors.New("too large to store"), yekbar.ErrUnavailable} {
		t.Run(failure.Error(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBroker(t, messages(1)...)
				h := &failingHold{Store: memtest.New()}
				h.setError(failure)
				p := &fakeConsumer{store: h, process: func(context.Context, *yekbar.Message) error { return yekbar.Permanent(errors.New("failed")) }}
				_, stop := startWorker(t, b.Source(topic), p, worker.Config{})
				runFor(time.Hour)
				if c := b.Counts(topic); c.Acked != 0 {
					t.Fatalf("the message was acknowledged, but the database doesn't have it; the broker's counts are %+v", c)
				}
				h.setError(nil)
				runFor(time.Hour)
				if c := b.Counts(topic); c.Acked != 1 || len(heldMessages(t, h)) != 1 {
					t.Errorf("the broker's counts are %+v, and the database holds %v", c, heldMessages(t, h))
				}
				if err := stop(); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// TestCopiesOfHeldMessages lets copies of one message meet in the broker, in
// handlers and in the database. Together they take effect once at most, and are
// held once at most.
func TestCopiesOfHeldMessages(t *testing.T) {
	permanent := yekbar.Permanent(errors.New("no such article"))
	prove(t, []guarantee{
		{"a dead message is delivered again, because its process was killed before the acknowledgement", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(1)...)
			l.broker.DropAcks(1 << 30)
			p := l.start(func(context.Context, *memstore.Tx, *yekbar.Message) error { return permanent }, yekbar.Config{}, worker.Config{})
			synctest.Wait()
			p.kill()
			if twin {
				if err := l.store.Forget(t.Context(), "inventory", "m-1", operator); err != nil {
					return err
				}
			}
			l.broker.DropAcks(0)
			p = l.start(applyAll, yekbar.Config{}, worker.Config{})
			runFor(5 * time.Minute)
			if err := p.stop(); err != nil {
				return err
			}
			if c := l.broker.Counts(topic); c.Acked != 1 || len(heldMessages(t, l.store)) != 1 || l.effects("m-1") != 0 {
				return fmt.Errorf("the broker's counts are %+v, the database holds %v, and the message took effect %d times", c, heldMessages(t, l.store), l.effects("m-1"))
			}
			return nil
		}},
		{"a message fails after its lease was lost and another process has applied it", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(1)...)
			began, release := make(chan struct{}), make(chan struct{})
			var calls atomic.Int64
			first := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				if calls.Add(1) > 1 {
					return apply(tx, m)
				}
				close(began)
				<-release
				return permanent
			}, yekbar.Config{}, worker.Config{})
			<-began
			l.broker.LoseLeases(topic)
			second := l.start(applyAll, yekbar.Config{}, worker.Config{})
			runFor(100 * time.Millisecond)
			close(release)
			runFor(time.Minute)
			if twin {
				if err := l.store.Forget(t.Context(), "inventory", "m-1", operator); err != nil {
					return err
				}
				publish(t, l.broker, messages(1)...)
				runFor(time.Minute)
			}
			if err := errors.Join(first.stop(), second.stop()); err != nil {
				return err
			}
			if held := heldMessages(t, l.store); len(held) > 0 {
				return fmt.Errorf("the database holds %v", held)
			}
			return l.appliedOnce("m-1")
		}},
		{"a dead message is published again, and an operator replays it", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(1)...)
			var corrected atomic.Bool
			p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				if !corrected.Load() {
					return permanent
				}
				return apply(tx, m)
			}, yekbar.Config{}, worker.Config{})
			runFor(time.Second)
			corrected.Store(true)
			publish(t, l.broker, messages(1)...)
			runFor(time.Second)
			if n := l.effects("m-1"); n != 0 {
				return fmt.Errorf("the message took effect %d times before the operator replayed it", n)
			}
			if !twin {
				if err := l.store.Replay(t.Context(), "inventory", "m-1", storage.AnyVersion, nil, operator); err != nil {
					return err
				}
			}
			publish(t, l.broker, messages(1)...)
			runFor(time.Minute)
			if err := p.stop(); err != nil {
				return err
			}
			if held := heldMessages(t, l.store); len(held) > 0 {
				return fmt.Errorf("the database holds %v", held)
			}
			return l.appliedOnce("m-1")
		}},
		{"a parked message is due while the broker delivers copies of it", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(1)...)
			tries := 0
			h := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				tries++
				if tries == 1 {
					return yekbar.RetryAfter(errors.New("later"), time.Minute)
				}
				sleep(time.Second)
				return apply(tx, m)
			}
			p, q := l.start(h, yekbar.Config{}, worker.Config{}), l.start(h, yekbar.Config{}, worker.Config{})
			runFor(time.Second)
			if twin {
				if err := l.store.Forget(t.Context(), "inventory", "m-1", operator); err != nil {
					return err
				}
				publish(t, l.broker, messages(1)...)
				runFor(time.Minute)
				if err := l.store.Forget(t.Context(), "inventory", "m-1", operator); err != nil {
					return err
				}
			}
			sleep(time.Minute - time.Second - time.Millisecond)
			for range 20 {
				publish(t, l.broker, messages(1)...)
				sleep(50 * time.Millisecond)
			}
			runFor(time.Minute)
			if err := errors.Join(p.stop(), q.stop()); err != nil {
				return err
			}
			if held := heldMessages(t, l.store); len(held) > 0 {
				return fmt.Errorf("the database holds %v", held)
			}
			if c := l.broker.Counts(topic); c.Waiting+c.Held > 0 {
				return fmt.Errorf("the broker's counts are %+v", c)
			}
			return l.appliedOnce("m-1")
		}},
		{"redeliveries of messages without an ID are held once", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			payloads := []string{"x", "x", "y"}
			if twin { // a further copy is no redelivery
				payloads = append(payloads, "y")
			}
			for _, payload := range payloads {
				publish(t, l.broker, &yekbar.Message{Header: yekbar.Header{{Name: "a", Value: []byte{0, 0xff}}}, Payload: []byte(payload)})
			}
			l.broker.PublishRaw(topic, []byte("{bad"))
			l.broker.Repeat(5)
			p := l.start(applyAll, yekbar.Config{}, worker.Config{})
			runFor(10 * time.Minute)
			if err := p.stop(); err != nil {
				return err
			}
			held := heldMessages(t, l.store)
			if len(held) != 4 {
				return fmt.Errorf("the database holds %v", held)
			}
			for _, h := range held {
				if h.Reason == yekbar.ReasonIdentity && h.Message.Header.Get("a") != "\x00\xff" || len(h.Raw) == 0 {
					return fmt.Errorf("the database holds %+v, want the header and the raw bytes", h)
				}
			}
			return nil
		}},
	})
}
