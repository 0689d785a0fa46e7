package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/outbox"
)

// addTo commits one message for each key. The payload is the topic and the key.
func (l *lab) addTo(topic string, keys ...string) {
	l.t.Helper()
	tx := l.begin()
	for _, key := range keys {
		if err := l.box.Add(context.Background(), tx, &yekbar.Message{Topic: topic, OrderingKey: key, Payload: []byte(topic + " " + key)}); err != nil {
			l.t.Fatal(err)
		}
	}
	l.commit(tx)
}

func (r *recorder) called() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.calls
}

func many(name string, n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = fmt.Sprint(name, "-", i)
	}
	return keys
}

// A destination is unavailable for one topic. Messages of another topic don't wait.
// The others arrive when the topic is available again, and count no attempts.
func TestOneTopicIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		var down atomic.Bool
		down.Store(true)
		p := &recorder{answer: func(m *yekbar.Message) error {
			if m.Topic == "bad" && down.Load() {
				return fmt.Errorf("%w: no leader", broker.ErrOutage)
			}
			return nil
		}}
		l.addTo("bad", many("b", 500)...)
		defer l.relay(p, outbox.RelayConfig{Batch: 20, MaxAttempts: 1})()
		pass(5 * time.Second)
		for i, key := range many("g", 20) {
			l.addTo("good", key, fmt.Sprint("b-", i)) // a message of this key waits for the bad topic
			pass(100 * time.Millisecond)
		}
		got := p.payloads()
		slices.Sort(got)
		want := many("good g", 20)
		slices.Sort(want)
		l.want(got, want...)
		pass(10 * time.Minute)
		if calls := p.called(); calls > 400 {
			t.Errorf("in 10 min there were %d calls", calls)
		}
		down.Store(false)
		l.drain(time.Minute)
		if s := l.stats(); s.Dead != 0 || len(p.payloads()) != 540 {
			t.Errorf("%+v, arrived %d", s, len(p.payloads()))
		}
	})
}

// A destination that is a database reports an error in its environment. No message
// is to blame, even if others get through in between.
func TestDestinationHasAWrongEnvironment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		var calls atomic.Int64
		p := &recorder{answer: func(*yekbar.Message) error {
			if calls.Add(1)%10 != 0 {
				return fmt.Errorf("%w: a sequence is behind", yekbar.ErrEnvironment)
			}
			return nil
		}}
		l.addTo("t", many("k", 50)...)
		defer l.relay(p, outbox.RelayConfig{MaxAttempts: 1, Batch: 1})()
		l.drain(24 * time.Hour)
		if s := l.stats(); s.Dead != 0 || len(p.payloads()) != 50 {
			t.Errorf("%+v, arrived %d", s, len(p.payloads()))
		}
	})
}

// A receiver breaks down at one message, which looks like an outage. While other
// messages get through, it counts as the message's own failure.
func TestMessageBreaksTheReceiver(t *testing.T) {
	for _, keeps := range []bool{false, true} {
		t.Run(fmt.Sprint("keeps order ", keeps), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				var broke atomic.Int64
				p := &recorder{keeps: keeps, answer: func(m *yekbar.Message) error {
					if strings.HasSuffix(string(m.Payload), "poison") {
						broke.Add(1)
						return fmt.Errorf("%w: EOF", broker.ErrOutage)
					}
					return nil
				}}
				defer l.relay(p, outbox.RelayConfig{MaxAttempts: 3})()
				l.addTo("t", "poison")
				pass(time.Minute) // without other messages it counts as an outage
				if s := l.stats(); s.Dead != 0 {
					t.Errorf("%+v", s)
				}
				for i := range 300 {
					l.addTo("t", fmt.Sprint("k-", i%20))
					pass(100 * time.Millisecond)
				}
				if s := l.stats(); s.Dead != 1 || s.Waiting != 0 || s.HeldKeys != 1 || len(p.payloads()) != 300 {
					t.Errorf("%+v, arrived %d", s, len(p.payloads()))
				}
				if broke.Load() > 40 {
					t.Errorf("it was sent %d times", broke.Load())
				}
			})
		})
	}
}

// A call begins before an outage and is confirmed during it. That does not show
// that the destination is available.
func TestLateAnswerDoesNotEndAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		began := time.Now()
		p := function{func(ms []*yekbar.Message) error {
			if strings.HasSuffix(string(ms[0].Payload), "slow") {
				pass(2 * time.Second)
				return nil
			}
			pass(time.Second)
			if time.Since(began) < 10*time.Second {
				return fmt.Errorf("%w: connection refused", broker.ErrOutage)
			}
			return nil
		}}
		l.addTo("t", "first", "slow")
		defer l.relay(p, outbox.RelayConfig{Batch: 1, InFlight: 2, MaxAttempts: 1})()
		l.drain(time.Minute)
		if s := l.stats(); s.Dead > 0 {
			t.Errorf("an outage counted as an attempt: %+v", s)
		}
	})
}

// A receiver takes some messages each second, and then asks for time. That counts
// no attempts, and everything arrives.
func TestReceiverAsksForTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		begin, taken := time.Now(), map[int]int{}
		p := &recorder{answer: func(*yekbar.Message) error {
			second := int(time.Since(begin) / time.Second)
			if taken[second]++; taken[second] > 20 {
				return yekbar.RetryAfter(broker.ErrOutage, time.Second)
			}
			return nil
		}}
		l.addTo("orders", many("k", 500)...)
		defer l.relay(p, outbox.RelayConfig{MaxAttempts: 1})()
		l.drain(time.Minute)
		if s := l.stats(); s.Dead != 0 || len(p.payloads()) != 500 || p.called() > 200 {
			t.Errorf("%+v, arrived %d in %d calls", s, len(p.payloads()), p.called())
		}
	})
}

// A publisher marks errors. After a permanent one the message is dead at once, and
// a pause that it asks for is kept.
func TestMarkedErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		refused := errors.New("refused")
		var later []time.Duration
		begin := time.Now()
		p := &recorder{answer: func(m *yekbar.Message) error {
			switch m.Topic {
			case "permanent":
				return yekbar.Permanent(refused)
			case "later":
				if later = append(later, time.Since(begin).Round(time.Minute)); len(later) == 1 {
					return yekbar.RetryAfter(refused, time.Hour)
				}
			case "away":
				if time.Since(begin) < 30*time.Minute {
					return yekbar.RetryAfter(broker.ErrOutage, 40*time.Minute)
				}
			}
			return nil
		}}
		for _, topic := range []string{"permanent", "later", "away"} {
			l.addTo(topic, "k-"+topic)
		}
		defer l.relay(p, outbox.RelayConfig{})()
		pass(10 * time.Minute)
		if s := l.stats(); s.Dead != 1 || p.called() > 3 {
			t.Errorf("%+v after %d calls", s, p.called())
		}
		pass(35 * time.Minute)
		l.want(p.payloads(), "away k-away")
		pass(time.Hour)
		l.want(p.payloads(), "away k-away", "later k-later")
		p.mu.Lock()
		defer p.mu.Unlock()
		if !slices.Equal(later, []time.Duration{0, time.Hour}) {
			t.Errorf("it was tried at %v", later)
		}
	})
}

// A function is a publisher that == can't compare: a struct with a func.
type function struct {
	publish func([]*yekbar.Message) error
}

func (function) MaxSize() int                                            { return 10 }
func (function) Close(context.Context) error                             { return nil }
func (f function) Publish(_ context.Context, ms []*yekbar.Message) error { return f.publish(ms) }

func TestPublisherThatCantBeCompared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		var got atomic.Int64
		p := function{func(ms []*yekbar.Message) error { got.Add(int64(len(ms))); return nil }}
		defer l.relay(p, outbox.RelayConfig{Routes: []outbox.Route{{Pattern: "a", To: p}, {Pattern: "b", To: p}}})()
		for _, topic := range []string{"a", "b", "c"} {
			l.addTo(topic, "k")
		}
		l.drain(time.Minute)
		if got.Load() != 3 {
			t.Errorf("%d messages were published", got.Load())
		}
	})
}

// A message that is too large for its publisher fails the transaction.
func TestTooLargeForItsPublisher(t *testing.T) {
	l := newLab(t)
	box, err := outbox.New(l.store, outbox.Config{Routes: []outbox.Route{{Pattern: "small.*", To: function{}}}})
	if err != nil {
		t.Fatal(err)
	}
	around := yekbar.Header{{Name: "n", Value: make([]byte, 5000)}}
	for _, c := range []struct {
		m    yekbar.Message
		fits bool
	}{
		{yekbar.Message{Topic: "small.x", Payload: make([]byte, 10)}, true},
		{yekbar.Message{Topic: "small.x", Payload: make([]byte, 11)}, false},
		{yekbar.Message{Topic: "small.x", Header: around}, false},
		{yekbar.Message{Topic: "large", Payload: make([]byte, 11), Header: around}, true},
	} {
		tx := l.begin()
		if err := box.Add(t.Context(), tx, &c.m); (err == nil) != c.fits || !c.fits && !errors.Is(err, broker.ErrTooLarge) {
			t.Errorf("%s with %d bytes and %d headers: %v", c.m.Topic, len(c.m.Payload), len(c.m.Header), err)
		}
		if err := tx.Rollback(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := outbox.New(l.store, outbox.Config{Routes: []outbox.Route{{Pattern: "x"}}}); err == nil {
		t.Error("New accepted a route without a publisher")
	}
}
