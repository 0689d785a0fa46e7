package service_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/effect"
)

func TestTheLogOfAWholeService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startLoggedShop(t, effect.Config{Repeat: time.Hour})
		fail := func(context.Context) error { return errors.New("no") }

		s.order()
		s.wantLog()

		s.nextHandler <- fail
		s.order()
		s.wantLog("the message failed.* attempt=1 again_in=")

		s.nextCall <- fail
		s.order()
		s.wantLog("the effect failed; this counts as no attempt.* again_in=")

		s.database.down.Store(true)
		s.wantLog("outbox: a call of the database failed", "the database doesn't answer")
		s.database.down.Store(false)
		s.wantLog("outbox: the database answers again", "the database answers again; the statistics")

		s.database.noMinutes.Store(true)
		s.wantLog("worker_minutes can't be written")
		s.database.noMinutes.Store(false)
		s.wantLog("the statistics are written")

		s.database.takesLanes.Store(true)
		s.wantLog("the relay lost lanes.* lanes=64")

		s.broker.SetOutage(true)
		s.order()
		s.wantLog("the broker is unavailable", "a destination is unavailable")
		s.broker.SetOutage(false)
		s.wantLog("the broker is available again.* after=5m", "a destination is available again.* after=5m")

		s.stop()
		s.wantLog("the service is stopping.* why=Ctrl-C", "stopped consuming.* applied=4 duplicates=0 failures=1",
			"stopped performing effects.* applied=4", "the relay has stopped.* sent=4", "the service has stopped")
	})
}

// breakpoint lets the process stand still for two minutes, in which it reaches no server.
func (s *loggedShop) breakpoint(ctx context.Context) error {
	s.freeze(2 * time.Minute)
	s.database.down.Store(true)
	s.broker.SetOutage(true)
	<-time.After(2 * time.Minute)

	if err := s.Health(); err != nil {
		s.t.Errorf("after the standstill: %v", err)
	}
	s.database.down.Store(false)
	s.broker.SetOutage(false)
	return ctx.Err()
}

func TestAProcessThatStoodStill(t *testing.T) {
	for name, c := range map[string]struct {
		repeat  time.Duration
		before  func(*loggedShop) // the order
		charged int64
		alsoLog []string
	}{
		"idle":                     {before: func(s *loggedShop) { _ = s.breakpoint(s.t.Context()) }, charged: 1},
		"in a handler":             {before: func(s *loggedShop) { s.nextHandler <- s.breakpoint }, charged: 1},
		"in a call":                {repeat: effect.Forever, before: func(s *loggedShop) { s.nextCall <- s.breakpoint }, charged: 1},
		"in a write of the worker": {before: func(s *loggedShop) { s.database.nextStart <- s.breakpoint }, charged: 1},
		"in a call that must not be repeated": {
			before:  func(s *loggedShop) { s.nextCall <- s.breakpoint },
			alsoLog: []string{"set aside as dead.* reason=unknown"},
		},
		"before a real outage": {
			before: func(s *loggedShop) {
				_ = s.breakpoint(s.t.Context())
				s.broker.SetOutage(true)
			},
			alsoLog: []string{"the broker is unavailable", "a destination is unavailable"},
		},
		"in a handler that really hangs": {
			before: func(s *loggedShop) {
				s.nextHandler <- func(context.Context) error {
					s.freeze(2 * time.Minute)
					<-time.After(3 * time.Minute)
					return nil
				}
			},
			charged: 1,
			alsoLog: []string{"a handler is stuck", "stuck has returned"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startLoggedShop(t, effect.Config{Repeat: c.repeat})
				c.before(s)
				s.order()

				s.wantLog(append(c.alsoLog, "the process stood still.* for=2m0s")...)
				if n := s.charged.Load(); n != c.charged {
					t.Errorf("%d orders were charged, want %d", n, c.charged)
				}
			})
		})
	}
}
