package service_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/worker"
)

const cars = 50

func (s *station) allCarsBeat() {
	for i := range cars {
		s.send(fmt.Sprint("car", i), "beat")
	}
}

func (s *station) wantAllCarsOpen() {
	s.t.Helper()
	for i := range cars {
		s.wantClosed(fmt.Sprint("car", i), "")
	}
}

// takes returns a station.onMessage that needs this long for each message.
func takes(d time.Duration) func(context.Context, *yekbar.Message) error {
	return func(ctx context.Context, _ *yekbar.Message) error {
		wait.For(ctx, d)
		return nil
	}
}

// In each case the cars go on charging for half an hour, in which the consumer handles nothing.
func TestTimersWaitUntilTheConsumerHasCaughtUp(t *testing.T) {
	for name, interrupt := range map[string]func(s *station, p process) (end func()){
		"pause": func(s *station, _ process) func() {
			s.pause("sessions", true)
			return func() { s.pause("sessions", false) }
		},
		"no process": func(s *station, p process) func() {
			p.stop()
			return func() { s.start() }
		},
		"only a process without the consumer": func(s *station, p process) func() {
			p.stop()
			s.consumer = ""
			s.start()
			s.consumer = "sessions"
			return func() { s.start() }
		},
		"broken release": func(s *station, _ process) func() {
			setAll := func(broken bool) {
				for i := range cars {
					s.setBroken(fmt.Sprint("car", i), broken)
				}
			}
			setAll(true)
			return func() { setAll(false) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			withEachBroker(t, func(_ *testing.T, s *station) {
				s.onMessage = takes(3 * time.Second)
				p := s.start()
				s.send("gone", "beat")
				s.allCarsBeat()
				s.pass(time.Minute)

				end := interrupt(s, p)
				for range 6 {
					s.pass(5 * time.Minute)
					s.allCarsBeat()
				}
				end()

				s.pass(12 * time.Minute)
				s.wantAllCarsOpen()
				s.wantClosed("gone", "[m1]")
			})
		})
	}
}

func TestTimersWaitThroughAnOutageOfTheBroker(t *testing.T) {
	withEachBroker(t, func(_ *testing.T, s *station) {
		p := s.start()
		s.send("gone", "beat")
		s.allCarsBeat()
		s.pass(time.Minute)

		p.stop()
		s.allCarsBeat()
		s.broker.SetOutage(true)
		s.start()
		s.pass(30 * time.Minute)
		s.wantClosed("gone", "")

		s.broker.SetOutage(false)
		s.pass(time.Minute)
		s.wantAllCarsOpen()
		s.wantClosed("gone", "[m1]")
	})
}

func TestATimerWaitsForAMessageThatRuns(t *testing.T) {
	withEachBroker(t, func(_ *testing.T, s *station) {
		s.onMessage = takes(20 * time.Second)
		s.start()
		s.send("car", "beat")
		s.pass(quiet + 10*time.Second)
		s.send("car", "stop")

		s.pass(time.Hour)
		s.wantClosed("car", "")
	})
}

// One process has the whole backlog, as with a single active consumer. The others are idle.
func TestATimerWaitsForTheMessagesOfAnotherProcess(t *testing.T) {
	withEachBroker(t, func(_ *testing.T, s *station) {
		s.onMessage = takes(3 * time.Second)
		s.worker.Concurrency = 1
		s.start()
		s.standsBy = true
		s.start()
		s.start()

		s.send("gone", "beat")
		s.allCarsBeat()
		s.pass(5 * time.Minute)
		s.pause("sessions", true)
		s.allCarsBeat()
		s.pass(30 * time.Minute)
		s.pause("sessions", false)

		s.pass(cars*3*time.Second + 20*time.Second)
		s.wantAllCarsOpen()
		s.wantClosed("gone", "[m1]")
	})
}

func TestSteadyTrafficHoldsNoTimerUp(t *testing.T) {
	withEachBroker(t, func(t *testing.T, s *station) {
		s.onMessage = takes(300 * time.Millisecond)
		s.start()
		s.send("gone", "beat")
		s.pass(quiet - 10*time.Second)

		stop := wait.Start(t.Context(), func(ctx context.Context) {
			for i := 0; wait.For(ctx, 50*time.Millisecond); i++ {
				s.send(fmt.Sprint("car", i), "beat")
			}
		})
		defer stop()

		s.pass(13 * time.Second)
		s.wantClosed("gone", "[m1]")
	})
}

// The consumer is always a minute behind.
func TestATimerFollowsAConsumerThatNeverCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		s.onMessage = takes(time.Second)
		s.worker.Concurrency = 1
		s.start()
		s.allCarsBeat()
		s.pass(quiet - time.Minute)

		for range 60 {
			s.send("busy", "beat")
		}
		for range 240 {
			s.send("busy", "beat")
			s.pass(time.Second)
		}
		for i := range cars {
			s.wantClosed(fmt.Sprint("car", i), fmt.Sprintf("[m%d]", i+1))
		}
	})
}

func TestATimerWaitsForParkedMessages(t *testing.T) {
	for name, c := range map[string]struct {
		keyless    bool
		order      worker.Order
		otherWaits bool
	}{
		"of its key":                   {},
		"of its key, without order":    {order: worker.Unordered},
		"without a key, for any timer": {keyless: true, otherWaits: true},
	} {
		t.Run(name, func(t *testing.T) {
			withEachBroker(t, func(_ *testing.T, s *station) {
				s.keyless = c.keyless
				s.worker.Order = c.order
				s.start()
				s.send("other", "beat")
				s.send("car", "beat")
				s.pass(10 * time.Minute)

				s.setBroken("car", true)
				s.send("car", "stop")
				s.pass(15 * time.Minute)
				s.wantClosed("car", "")
				if c.otherWaits {
					s.wantClosed("other", "")
				} else {
					s.wantClosed("other", "[m1]")
				}

				s.setBroken("car", false)
				s.pass(10 * time.Minute)
				s.wantClosed("car", "")
				s.wantClosed("other", "[m1]")
			})
		})
	}
}

// The messages are ordered by station, and the timers are those of sessions.
func TestATimerWaitsForTheKeyOfTheMessageThatHasSetIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		s.start()
		send := func(id, payload string) {
			m := &yekbar.Message{Topic: "events", ID: id, OrderingKey: "station 7", Payload: []byte(payload)}
			s.ok(s.broker.Publisher().Publish(t.Context(), []*yekbar.Message{m}))
		}
		send("m1", "car beat")
		s.pass(time.Minute)

		s.setBroken("other", true)
		send("m2", "other beat")
		send("m3", "car stop")
		s.pass(time.Hour)
		s.wantClosed("car", "")
	})
}

func TestATimerWaitsForADeadLetterThatBlocksItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		s.onMessage = func(_ context.Context, m *yekbar.Message) error {
			if m.ID == "m2" {
				return yekbar.Permanent(errors.New("the meter is unknown"))
			}
			return nil
		}
		s.start()
		s.send("car", "beat")
		s.send("car", "beat")
		s.pass(time.Hour)
		s.wantClosed("car", "")

		s.ok(s.store.Discard(t.Context(), "sessions", "m2", storage.AnyVersion, person))
		s.pass(32 * time.Second)
		s.wantClosed("car", "[m1]")
	})
}

func TestLaterKeylessFailuresHoldNoTimerUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		s.keyless = true
		s.start()

		// One message is parked at any time, and a timer is due every five minutes.
		for i := range 12 {
			s.send(fmt.Sprint("gone", i), "beat")
			s.setBroken(fmt.Sprint("car", i), true)
			s.send(fmt.Sprint("car", i), "stop")
			s.pass(5 * time.Minute)
			s.setBroken(fmt.Sprint("car", i), false)
		}
		s.wantClosed("gone0", "[m1]")
		s.wantClosed("gone5", "[m11]")
	})
}

// A request sets a timer, or moves one, and a message that arrives in time cancels it.
func TestATimerOfARequestWaitsForAllConsumers(t *testing.T) {
	withEachBroker(t, func(t *testing.T, s *station) {
		p := s.start()
		s.send("moved", "beat")
		s.pass(time.Second)
		s.pause("sessions", true)
		for _, session := range []string{"moved", "new", "quiet"} {
			s.ok(s.store.InTx(t.Context(), func(ctx context.Context, tx tx) error {
				return p.idle.Set(ctx, tx, session, time.Hour, []byte("mine"))
			}))
		}
		s.send("moved", "stop")
		s.send("new", "stop")

		s.pass(2 * time.Hour)
		s.pause("sessions", false)
		s.pass(10 * time.Second)
		s.wantClosed("moved", "")
		s.wantClosed("new", "")
		s.wantClosed("quiet", "[mine]")
	})
}

func TestATimerOfAServiceWithoutConsumersFires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		s.consumer = ""
		p := s.start()
		s.ok(s.store.InTx(t.Context(), func(ctx context.Context, tx tx) error {
			return p.idle.Set(ctx, tx, "own", time.Hour, []byte("mine"))
		}))

		s.pass(time.Hour + 2*time.Second)
		s.wantClosed("own", "[mine]")
	})
}

func TestATimerFollowsTheRenameOfItsConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		p := s.start()
		s.send("car", "beat")
		s.pass(time.Minute)
		p.stop()

		s.consumer = "charging"
		s.worker.FormerNames = []string{"sessions"}
		s.start()
		s.pass(time.Minute)
		s.pause("charging", true)
		s.pass(time.Hour)
		s.wantClosed("car", "")

		s.pause("charging", false)
		s.pass(2 * time.Second)
		s.wantClosed("car", "[m1]")
	})
}

func TestATimerDoesNotWaitForARemovedConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		p := s.start()
		s.send("car", "beat")
		s.pass(time.Minute)
		p.stop()

		s.consumer = ""
		s.start()
		s.pass(time.Hour)
		s.wantClosed("car", "")

		s.ok(s.store.Record(t.Context(), yekbar.AuditEntry{Action: audit.ConfirmRemoval, Consumer: "sessions", By: person}))
		s.pass(2 * time.Second)
		s.wantClosed("car", "[m1]")
	})
}
