package service_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/worker"
)

func TestATimerFiresOnceWithinTwoSeconds(t *testing.T) {
	withEachBroker(t, func(_ *testing.T, s *station) {
		s.start()
		if !s.hidesBacklog { // otherwise each waits for the other's word
			s.start()
		}
		s.send("car", "beat")

		s.pass(quiet - time.Second)
		s.wantClosed("car", "")
		s.pass(3 * time.Second)
		s.wantClosed("car", "[m1]")
		s.pass(time.Hour)
		s.wantClosed("car", "[m1]")
		s.wantCalmLog()
	})
}

func TestSetMovesATimerAndCancelEndsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		s.start()
		for range 5 {
			s.send("moved", "beat")
			s.send("cancelled", "beat")
			s.pass(10 * time.Minute)
		}
		s.send("cancelled", "stop")
		s.send("unknown", "stop")
		s.pass(time.Second)

		const messages = 12
		if timers, claims := len(s.timers()), s.store.Claims(); timers != 1 || claims != messages+1 {
			t.Errorf("%d timers and %d claims are stored, want one timer, and its claim beside those of the messages", timers, claims)
		}
		s.wantClosed("moved", "")

		s.pass(time.Hour)
		s.wantClosed("moved", "[m9]")
		s.wantClosed("cancelled", "")
		s.wantCalmLog()
	})
}

func TestSetAndCancelNeedTheirCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		p := s.start()
		s.send("kept", "beat")
		s.pass(time.Second)

		rolledBack := errors.New("rolled back")
		err := s.store.InTx(t.Context(), func(ctx context.Context, tx tx) error {
			s.ok(p.idle.Set(ctx, tx, "never", time.Minute, nil))
			s.ok(p.idle.Cancel(ctx, tx, "kept"))
			return rolledBack
		})
		if !errors.Is(err, rolledBack) {
			t.Fatal(err)
		}

		s.pass(time.Hour)
		s.wantClosed("kept", "[m1]")
		s.wantClosed("never", "")
	})
}

// The worker has leased the timer, and waits for a free handler.
func TestAChangeThatCommitsAfterTheLeaseStillWins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		p := s.start()
		set := func(key string, delay time.Duration) func(context.Context, tx) error {
			return func(ctx context.Context, tx tx) error { return p.idle.Set(ctx, tx, key, delay, []byte("same")) }
		}
		s.ok(s.store.InTx(t.Context(), set("moved", time.Minute)))
		s.ok(s.store.InTx(t.Context(), set("cancelled", time.Minute)))

		open, err := s.store.Begin(t.Context())
		s.ok(err)
		s.ok(set("moved", quiet)(t.Context(), open))
		s.ok(p.idle.Cancel(t.Context(), open, "cancelled"))
		s.pass(time.Minute + 1500*time.Millisecond)
		s.ok(open.Commit(t.Context()))

		s.pass(quiet - time.Second)
		s.wantClosed("moved", "")
		s.pass(3 * time.Second)
		s.wantClosed("moved", "[same]")
		s.wantClosed("cancelled", "")
		s.wantCalmLog()
	})
}

func TestEachFiringOfAKeyMakesItsOwnCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, service.Config{})
		var keys []string
		charges := l.Effect("charge", func(_ context.Context, c *effect.Call) ([]byte, error) {
			keys = append(keys, c.Key)
			return nil, nil
		}, nil)

		var monthly *service.Timer[tx]
		monthly = l.Timer("monthly", yekbar.JSON(func(ctx context.Context, tx tx, m *yekbar.Message, cents int) error {
			return errors.Join(charges.PlanJSON(ctx, tx, "", cents), monthly.SetJSON(ctx, tx, m.OrderingKey, time.Hour, cents))
		}))
		l.Consume("plans", l.broker.Source("orders"), func(ctx context.Context, tx tx, _ *yekbar.Message) error {
			return monthly.SetJSON(ctx, tx, "customer 7", time.Hour, 900)
		})

		stop, result := l.start()
		l.ok(l.broker.Publisher().Publish(t.Context(), []*yekbar.Message{{Topic: "orders", ID: "m1"}}))
		<-time.After(3*time.Hour + time.Minute)

		// The timer that a timer has set waits for the same consumer.
		l.ok(l.store.SetPaused(t.Context(), "plans", true, person))
		<-time.After(2 * time.Hour)
		stop()
		l.ok(result())

		if different := slices.Compact(slices.Sorted(slices.Values(keys))); len(keys) != 3 || len(different) != 3 {
			t.Errorf("the calls have the keys %q, want three different ones", keys)
		}
	})
}

// Its claim is applied, parked again, and then deleted. For another consumer that would show a restore.
func TestATimerThatIsUsedAgainRaisesNoAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		s.onFiring = func(context.Context, tx, *yekbar.Message, *service.Timer[tx]) error { return nil }
		p := s.start()
		for _, event := range []string{"beat", "stop"} {
			s.send("car", "beat")
			s.pass(quiet + 2*time.Second)
			s.send("car", "beat")
			s.send("car", event)
			s.pass(time.Minute)
		}

		s.wantClosed("car", "[m1][m4]")
		s.ok(p.Health())
		s.wantCalmLog()
	})
}

func TestATimerThatFailsIsRetriedAndDies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		s.onFiring = func(_ context.Context, _ tx, m *yekbar.Message, _ *service.Timer[tx]) error {
			if m.OrderingKey != "fine" && time.Now().Before(m.Time.Add(2*time.Hour)) {
				return yekbar.RetryAfter(errors.New("the tariff is missing"), time.Minute)
			}
			return nil
		}
		s.start()
		for _, session := range []string{"fine", "replayed", "moved", "cancelled"} {
			s.send(session, "beat")
		}

		s.pass(3 * time.Hour)
		dead := s.timers()
		if len(dead) != 3 || dead[0].State != yekbar.StateDead || dead[0].Attempts != 10 {
			t.Fatalf("the timers are %+v, want three dead ones with 10 attempts", dead)
		}

		s.ok(s.store.Replay(t.Context(), "idle", "replayed", storage.AnyVersion, nil, person))
		s.send("moved", "beat")
		s.send("cancelled", "stop")
		s.pass(10 * time.Second)

		s.wantClosed("replayed", "[m2]")
		if left := s.timers(); len(left) != 1 || left[0].MessageID != "moved" || left[0].Reason != yekbar.ReasonTimer || left[0].Attempts != 0 {
			t.Errorf("the timers are %+v, want only a new one for the key moved", left)
		}
	})
}

func TestOnlyAnOverdueTimerHasAnAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		p := s.start()
		s.send("car", "beat")
		s.pass(time.Minute)
		s.pause("sessions", true)

		age := func() time.Duration { return time.Since(p.Workers()[0].Stats().OldestParked) }
		s.pass(10 * time.Minute)
		if age() > 0 {
			t.Errorf("a timer that is not due has the age %v", age())
		}
		s.pass(2 * time.Hour)
		if overdue := age().Round(10 * time.Minute); overdue != 2*time.Hour {
			t.Errorf("the timer has the age %v, want the two hours since it was due", age())
		}
	})
}

func TestAPersonCanFireATimerAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		s.start()
		s.send("car", "beat")
		s.pass(time.Second)
		s.pause("sessions", true)

		s.ok(s.store.MakeDue(t.Context(), "idle", "car", storage.AnyVersion, person))
		s.pass(2 * time.Second)
		s.wantClosed("car", "[m1]")
	})
}

func TestARestoredTimerKeepsItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStation(t)
		s.start()
		s.send("car", "beat")
		s.pass(time.Second)
		s.ok(s.store.Discard(t.Context(), "idle", "car", storage.AnyVersion, person))
		s.ok(s.store.Restore(t.Context(), "idle", "car", person))

		s.pass(quiet - time.Minute)
		s.wantClosed("car", "")
		s.pass(time.Minute + 2*time.Second)
		s.wantClosed("car", "[m1]")
	})
}

func TestMistakesWithTimersAreRefused(t *testing.T) {
	l := newLab(t, service.Config{})
	l.Timer("by ID", nothing, yekbar.Config{ID: yekbar.IDFromHeader("id"), Scope: yekbar.ScopeTopic})
	l.Timer("renamed", nothing, worker.Config{FormerNames: []string{"idle"}, Order: worker.ByKey})
	l.Timer("empty", nil)
	idle := l.Timer("idle", nothing)
	l.Consume("idle", l.broker.Source("orders"), nothing)
	l.wantError(l.Err(), `timer "by ID": yekbar.Config.ID is for`, "Config.Scope", "can't have worker.Config.FormerNames", "no order",
		`timer "empty": the handler is nil`, `"idle" names both a timer and a consumer`)

	for _, key := range []string{"", " ", "a\x00", "\xff", strings.Repeat("k", 70_000)} {
		err := l.store.InTx(t.Context(), func(ctx context.Context, tx tx) error {
			return errors.Join(idle.Set(ctx, tx, key, 0, nil), idle.Cancel(ctx, tx, key))
		})
		l.wantError(err, `timer "idle": key "`, "is not set: the key", "is not cancelled: the key")
		if !yekbar.IsPermanent(err) || len(err.Error()) > 2000 {
			t.Errorf("the error of the key %.20q is not permanent, or too long: %.300v", key, err)
		}
	}
}

func TestAConsumerOfAnotherServiceCannotSetATimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, service.Config{})
		idle := service.New(l.store).Timer("idle", nothing)

		refusal := make(chan error, 100)
		l.Consume("sessions", l.broker.Source("orders"), func(ctx context.Context, tx tx, _ *yekbar.Message) error {
			refusal <- idle.Set(ctx, tx, "car", quiet, nil)
			return nil
		})
		stop, result := l.start()
		l.ok(l.broker.Publisher().Publish(t.Context(), []*yekbar.Message{{Topic: "orders", ID: "m1"}}))

		l.wantError(<-refusal, `consumer "sessions" doesn't run in the timer's service`)
		stop()
		l.ok(result())
	})
}

func TestABatchHandlersTimersWaitForItsConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, service.Config{})
		idle := l.Timer("idle", func(_ context.Context, tx tx, m *yekbar.Message) error { return tx.Insert(m.OrderingKey, nil) })
		l.ConsumeBatches("sessions", l.broker.Source("orders"), func(ctx context.Context, tx tx, ms []*yekbar.Message) (err error) {
			for _, m := range ms {
				err = errors.Join(err, idle.Set(ctx, tx, m.ID, quiet, nil))
			}
			return err
		})

		const cars = 200
		for i := range cars {
			l.ok(l.broker.Publisher().Publish(t.Context(), []*yekbar.Message{{Topic: "orders", ID: fmt.Sprint("car", i)}}))
		}
		closed := func() (n int) {
			for i := range cars {
				if _, ok := l.store.Get(fmt.Sprint("car", i)); ok {
					n++
				}
			}
			return n
		}

		stop, result := l.start()
		<-time.After(time.Minute)
		l.ok(l.store.SetPaused(t.Context(), "sessions", true, person))
		<-time.After(time.Hour)
		inPause := closed()
		l.ok(l.store.SetPaused(t.Context(), "sessions", false, person))
		<-time.After(10 * time.Second)

		if inPause != 0 || closed() != cars {
			t.Errorf("%d timers have fired in the pause and %d after it, want 0 and %d", inPause, closed(), cars)
		}
		stop()
		l.ok(result())
	})
}
