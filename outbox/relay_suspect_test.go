package outbox_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/outbox"
)

// A touchyServer has one connection for all calls. A bad message ends it, and all unconfirmed
// messages fail. The next connection is there after a second.
type touchyServer struct {
	recorder
	isBad   func(m *yekbar.Message) bool
	failure error // of the unconfirmed messages

	connection sync.Mutex
	hungUpAt   time.Time
}

func (s *touchyServer) Publish(ctx context.Context, ms []*yekbar.Message) error {
	if s.isDown() {
		return broker.ErrOutage
	}

	pass(5 * time.Millisecond)
	for _, m := range ms {
		if s.isBad(m) {
			s.connection.Lock()
			s.hungUpAt = time.Now()
			s.connection.Unlock()
		}
	}

	pass(5 * time.Millisecond)
	if s.isDown() {
		return s.failure
	}
	return s.recorder.Publish(ctx, ms)
}

func (s *touchyServer) isDown() bool {
	s.connection.Lock()
	defer s.connection.Unlock()
	return time.Since(s.hungUpAt) < time.Second
}

func isPoison(m *yekbar.Message) bool { return strings.Contains(string(m.Payload), "poison") }

func TestAMessageOnWhichTheServerHangsUpDies(t *testing.T) {
	for name, c := range map[string]struct {
		add           func(l *lab)
		dead, arrived int
	}{
		"alone": {dead: 1, add: func(l *lab) { l.addTo("t", "poison") }},
		"among others of its topic": {dead: 1, arrived: 300, add: func(l *lab) {
			l.addTo("t", many("a", 150)...)
			l.addTo("t", "poison")
			l.addTo("t", many("b", 150)...)
		}},
		"many in front of others": {dead: 8, arrived: 300, add: func(l *lab) {
			l.addTo("t", many("poison", 8)...)
			pass(time.Minute)
			l.addTo("t", many("b", 300)...)
		}},
		"a topic for each device": {dead: 6, arrived: 595, add: func(l *lab) {
			for i, topic := range many("device", 600) {
				if i%100 == 0 {
					topic += "/poison"
				}
				l.addTo(topic, "")
				pass(50 * time.Millisecond)
			}

			// Bad messages may happen to be tried last. That looks like an outage until another one passes.
			pass(time.Minute)
			l.addTo("a late device", "")
		}},
		"large ones, and nothing else": {dead: 3, add: func(l *lab) {
			tx := l.begin()
			for range 3 {
				m := &yekbar.Message{Topic: "t", Payload: []byte(strings.Repeat("poison", 30_000))}
				if err := l.box.Add(l.t.Context(), tx, m); err != nil {
					l.t.Fatal(err)
				}
			}
			l.commit(tx)
		}},
	} {
		// With one attempt, a message dies as soon as it is blamed.
		for _, attempts := range []int{1, 3} {
			t.Run(fmt.Sprint(name, ", attempts ", attempts), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := newLab(t)
					server := &touchyServer{isBad: isPoison, failure: broker.ErrHungUp}
					defer l.relay(server, outbox.RelayConfig{MaxAttempts: attempts, Batch: 20})()
					c.add(l)
					pass(3 * time.Minute)

					if s := l.stats(); int(s.Dead) != c.dead || len(server.payloads()) != c.arrived {
						t.Errorf("%+v, arrived %d; want %d dead and %d arrived", s, len(server.payloads()), c.dead, c.arrived)
					}
				})
			})
		}
	}
}

func TestAServerThatHangsUpOnEveryMessageHasAnOutage(t *testing.T) {
	for _, n := range []int{2, 100} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t)
			end := time.Now().Add(10 * time.Minute)
			server := &touchyServer{isBad: func(*yekbar.Message) bool { return time.Now().Before(end) }, failure: broker.ErrHungUp}
			l.addTo("t", many("k", n)...)
			defer l.relay(server, outbox.RelayConfig{MaxAttempts: 1, Batch: 20})()

			pass(time.Until(end) + 10*time.Second)
			if s := l.stats(); s.Dead != 0 || len(server.payloads()) != n {
				t.Errorf("%+v, and %d of %d have arrived", s, len(server.payloads()), n)
			}
		})
	}
}

// This publisher doesn't say that the server has hung up.
func TestNoMessageDiesOfItsNeighboursOutages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		server := &touchyServer{isBad: isPoison, failure: broker.ErrOutage}
		defer l.relay(server, outbox.RelayConfig{MaxAttempts: 1})()

		l.addTo("t", append(many("a", 20), "poison")...)
		for _, key := range many("b", 600) {
			l.addTo("t", key)
			pass(200 * time.Millisecond)
		}
		pass(time.Minute)
		if s := l.stats(); s.Dead != 1 || len(server.payloads()) != 620 {
			t.Errorf("%+v, arrived %d; want one dead and 620 arrived", s, len(server.payloads()))
		}
	})
}

// The server restarts again and again, and each message meets several of these outages.
func TestRepeatedOutagesCostNoAttempt(t *testing.T) {
	for _, failure := range []error{broker.ErrOutage, broker.ErrHungUp} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t)
			began := time.Now()
			isUp := func() bool {
				since := time.Since(began)
				return since > 2*time.Minute || since%(7*time.Second) < 150*time.Millisecond
			}
			p := function{func([]*yekbar.Message) error {
				if !isUp() {
					return broker.ErrOutage
				}
				pass(60 * time.Millisecond)
				if !isUp() {
					return failure
				}
				return nil
			}}
			l.addTo("t", many("k", 2000)...)

			// A message that has lost an attempt would wait for an hour.
			defer l.relay(p, outbox.RelayConfig{Backoff: yekbar.Backoff{Min: time.Hour}})()
			pass(3 * time.Minute)
			if s := l.stats(); s.Waiting+s.Scheduled+s.Dead != 0 {
				t.Errorf("after %v: %+v", failure, s)
			}
		})
	}
}

// One hang-up makes suspects of all messages in four large calls.
func TestManyInnocentSuspectsPassInFewCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		began := time.Now()
		p := &recorder{answer: func(*yekbar.Message) error {
			if time.Since(began) < 10*time.Millisecond {
				return broker.ErrHungUp
			}
			return nil
		}}
		l.addTo("t", many("k", 400)...)
		defer l.relay(p, outbox.RelayConfig{MaxAttempts: 1})()

		l.drain(time.Minute)
		if len(p.payloads()) != 400 || p.called() > 100 {
			t.Errorf("%d messages have arrived in %d calls", len(p.payloads()), p.called())
		}
	})
}

func TestARelayWithOnlySuspectsStaysUnhealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		failure := broker.ErrHungUp
		p := &recorder{answer: func(*yekbar.Message) (err error) {
			err, failure = failure, broker.ErrOutage
			return err
		}}
		l.addTo("t", "k")
		relay, err := outbox.NewRelay(l.store, p, outbox.RelayConfig{Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer wait.Start(t.Context(), func(ctx context.Context) { _ = relay.Run(ctx) })()

		pass(10 * time.Second)
		for range 60 {
			if relay.Health() == nil {
				t.Fatal("the relay is healthy during the outage")
			}
			pass(time.Second)
		}
	})
}

// A slowLink is a publisher that sends 100 kB a second.
type slowLink struct{ recorder }

func (s *slowLink) Publish(ctx context.Context, ms []*yekbar.Message) error {
	for _, m := range ms {
		if !wait.For(ctx, time.Duration(len(m.Payload))*time.Second/100_000) {
			return ctx.Err()
		}
	}
	return s.recorder.Publish(ctx, ms)
}

func TestALargeMessageMayTakeLongerThanTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		tx := l.begin()
		if err := l.box.Add(t.Context(), tx, &yekbar.Message{Topic: "t", Payload: make([]byte, 900_000)}); err != nil {
			t.Fatal(err)
		}
		l.commit(tx)

		p := new(slowLink)
		defer l.relay(p, outbox.RelayConfig{Lease: 5 * time.Second})()
		l.drain(time.Minute)
		if n := len(p.payloads()); n != 1 {
			t.Errorf("%d messages have arrived, want 1", n)
		}
	})
}
