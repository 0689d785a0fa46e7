package timers_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/worker"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// The table sessions is the judge of these tests. Each transaction that sets a timer writes its
// payload to the column armed, and each that cancels or fires it empties that column. So a firing
// is right only if it finds its own payload there, and a Set is lost if its payload stays.

var sessions = []string{"a", "b", "c"}

func (s *site) createSessions() {
	s.execute("CREATE TABLE sessions (name VARCHAR(20) PRIMARY KEY, armed VARCHAR(20) NOT NULL, fired INT NOT NULL, wrong INT NOT NULL)")
	for _, name := range sessions {
		s.execute("INSERT INTO sessions VALUES ('" + name + "', '', 0, 0)")
	}
}

func arm(ctx context.Context, tx any, session, payload string) error {
	return exec(ctx, tx, "UPDATE sessions SET armed = '%s' WHERE name = '%s'", payload, session)
}

func closeSession(ctx context.Context, tx any, m *yekbar.Message) error {
	const text = "UPDATE sessions SET fired = fired + 1, wrong = wrong + CASE WHEN armed = '%s' THEN 0 ELSE 1 END, armed = '' WHERE name = '%s'"
	return exec(ctx, tx, text, m.Payload, m.OrderingKey)
}

// wantSettled waits until all timers have fired, and returns how many have fired in all.
func (s *site) wantSettled(a, b process) (fired int) {
	s.Helper()
	yekbartest.Advance(s, time.Minute, a, b)

	if n := s.number("SELECT SUM(wrong) FROM sessions"); n > 0 {
		s.Errorf("%d timers have fired after they were moved, cancelled or fired", n)
	}
	if n := s.number("SELECT COUNT(*) FROM sessions WHERE armed <> ''"); n > 0 {
		s.Errorf("%d timers were set, and have not fired", n)
	}
	if held := s.held(a); len(held) > 0 {
		s.Errorf("these messages are left: %s", held)
	}
	return s.number("SELECT SUM(fired) FROM sessions")
}

// change sets or cancels the timer of a session, before or after it changes the session's row.
func change(ctx context.Context, tx any, idle *service.Timer[any], session string) error {
	payload := fmt.Sprint(rand.Int64())
	changeTimer := func() error { return idle.Set(ctx, tx, session, 0, []byte(payload)) }
	if rand.N(4) == 0 {
		payload = ""
		changeTimer = func() error { return idle.Cancel(ctx, tx, session) }
	}

	steps := []func() error{changeTimer, func() error { return arm(ctx, tx, session, payload) }}
	first := rand.N(2)
	if err := steps[first](); err != nil {
		return err
	}
	return steps[1-first]()
}

func TestOnlyTheLastSetFires(t *testing.T) {
	t.Parallel()
	for _, level := range []sql.IsolationLevel{sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable} {
		t.Run(level.String(), func(t *testing.T) {
			eachStore(t, func(s *site) {
				switch {
				case s.driver.Dialect != sqlstore.SQLite:
					s.isolation = level
				case level != sql.LevelSerializable:
					s.Skip("SQLite has one level")
				}
				if s.driver.Dialect == sqlstore.PostgreSQL {
					s.dsn += "&deadlock_timeout=20ms" // by default, each deadlock takes a second
				}
				race(s)
			})
		})
	}
}

// race lets two replicas set, cancel and fire the timers of a few sessions.
func race(s *site) {
	const rounds, changesInRound = 3, 6
	s.createSessions()

	isFiring := map[string]chan struct{}{}
	for _, session := range sessions {
		isFiring[session] = make(chan struct{})
	}

	replicas := []process{s.newProcess(), s.newProcess()}
	var timers []*service.Timer[any]
	for _, p := range replicas {
		idle := p.Timer("idle", func(ctx context.Context, tx any, m *yekbar.Message) error {
			select {
			case isFiring[m.OrderingKey] <- struct{}{}:
			default:
			}
			wait.For(ctx, rand.N(10*time.Millisecond))
			return closeSession(ctx, tx, m)
		})
		p.Consume("sessions", s.broker.Source("events"), func(ctx context.Context, tx any, m *yekbar.Message) error {
			return change(ctx, tx, idle, m.OrderingKey)
		}, worker.Config{Order: worker.Unordered})
		timers = append(timers, idle)
	}
	s.run(replicas[0], replicas[1])

	// A timer waits for the consumer that has set it. So most changes come from elsewhere.
	changeOften := func(replica int, session string) (err error) {
		for range changesInRound {
			select {
			case <-isFiring[session]:
			case <-time.After(rand.N(200 * time.Millisecond)):
			}
			if rand.N(4) == 0 {
				err = errors.Join(err, s.publish("events", session, ""))
				continue
			}
			err = errors.Join(err, replicas[replica].commit(s.Context(), func(ctx context.Context, tx any) error {
				return change(ctx, tx, timers[replica], session)
			}))
		}
		return err
	}

	fired := 0
	for range rounds {
		var active atomic.Int32
		for _, session := range sessions {
			for replica := range replicas {
				active.Add(1)
				go func() {
					defer active.Add(-1)
					if err := changeOften(replica, session); err != nil && s.Context().Err() == nil {
						s.Error(err)
					}
				}()
			}
		}

		// Wait makes the workers poll at once, so that timers fire between the changes.
		for active.Load() > 0 {
			yekbartest.Wait(s, replicas[0], replicas[1])
		}
		fired = s.wantSettled(replicas[0], replicas[1])
	}

	s.Logf("%d timers have fired", fired)
	if fired == 0 {
		s.Error("no timer has fired")
	}

	// A handler that loses several conflicts in a row is logged, with or without timers.
	s.wantCalmLog(yekbar.ErrTransient.Error())
}

// The firing has the timer's claim and wants the session's row. The consumer has the row and wants the claim.
func TestADeadlockWithAFiringIsOnlyRepeated(t *testing.T) {
	eachStore(t, func(s *site) {
		if s.driver.Dialect == sqlstore.SQLite {
			s.Skip("SQLite has one writer")
		}
		s.createSessions()

		// With one attempt, a deadlock that counts as a failure leaves a dead letter.
		once := worker.Config{MaxAttempts: 1}
		hasRow := make(chan struct{})
		sendBeat := sync.OnceValue(func() error { return s.publish("events", "a", "") })
		noteRow := sync.OnceFunc(func() { close(hasRow) })
		var calls atomic.Int32

		firer, consumer := s.newProcess(), s.newProcess()
		fire := func(ctx context.Context, tx any, m *yekbar.Message) error {
			calls.Add(1)
			if err := sendBeat(); err != nil {
				return err
			}
			select {
			case <-hasRow:
				return closeSession(ctx, tx, m)
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		first := firer.Timer("idle", fire, once)
		idle := consumer.Timer("idle", fire, once)
		consumer.Consume("sessions", s.broker.Source("events"), func(ctx context.Context, tx any, _ *yekbar.Message) error {
			calls.Add(1)
			if err := arm(ctx, tx, "a", "second"); err != nil {
				return err
			}
			noteRow()
			return idle.Set(ctx, tx, "a", 0, []byte("second"))
		}, once)
		s.run(firer, consumer)

		must.Succeed(s, firer.commit(s.Context(), func(ctx context.Context, tx any) error {
			return errors.Join(arm(ctx, tx, "a", "first"), first.Set(ctx, tx, "a", 0, []byte("first")))
		}))

		fired := s.wantSettled(firer, consumer)
		if lost := int(calls.Load()) - fired - 1; lost < 1 {
			s.Errorf("the handlers had %d calls for %d firings and one message, want a call that has lost a deadlock", calls.Load(), fired)
		}
		s.wantCalmLog()
	})
}
