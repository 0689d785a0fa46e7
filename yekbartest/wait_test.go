package yekbartest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// A stage has services in memory, and a diary of what they have done.
type stage struct {
	t      *testing.T
	broker *membroker.Broker

	mu    sync.Mutex
	diary []string
}

func newStage(t *testing.T) *stage {
	return &stage{t: t, broker: membroker.New(membroker.Config{Capabilities: membroker.Typical()})}
}

func newQuietService(store *memstore.Store) *service.Service[*memstore.Tx] {
	return service.New(store, service.Config{Logger: slog.New(slog.DiscardHandler)})
}

func (s *stage) run(services ...yekbartest.Service) {
	for _, app := range services {
		var running sync.WaitGroup
		running.Go(func() { _ = app.Run(s.t.Context()) }) // Wait reports its error
		s.t.Cleanup(running.Wait)
	}
}

func (s *stage) publish(topic, id string) {
	s.t.Helper()
	if err := s.broker.Publisher().Publish(s.t.Context(), []*yekbar.Message{{Topic: topic, ID: id}}); err != nil {
		s.t.Fatal(err)
	}
}

func (s *stage) note(event string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.diary = append(s.diary, event)
}

// want compares the events since its last call.
func (s *stage) want(events ...string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.diary, events) {
		s.t.Errorf("the events are %q, want %q", s.diary, events)
	}
	s.diary = nil
}

// notes returns a handler that notes an event, after it has worked for a while.
func (s *stage) notes(event string, then func(context.Context, *memstore.Tx) error) yekbar.Handler[*memstore.Tx] {
	return func(ctx context.Context, tx *memstore.Tx, _ *yekbar.Message) error {
		wait.For(ctx, 200*time.Millisecond)
		s.note(event)
		if then == nil {
			return nil
		}
		return then(ctx, tx)
	}
}

func TestWaitFollowsTheWorkThroughAllParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t)
		shop, billing := newQuietService(memstore.New()), newQuietService(memstore.New())

		box := shop.Outbox(s.broker.Publisher())
		shop.Consume("orders", s.broker.Source("orders"), s.notes("ordered", func(ctx context.Context, tx *memstore.Tx) error {
			return box.AddJSON(ctx, tx, "bills", "", 900)
		}))

		receipts := billing.Timer("receipt", s.notes("receipt", nil))
		charges := billing.Effect("charge", func(ctx context.Context, _ *effect.Call) ([]byte, error) {
			wait.For(ctx, 3*time.Second)
			s.note("charged")
			return nil, nil
		}, func(ctx context.Context, tx *memstore.Tx, c *effect.Call, _ []byte) error {
			return receipts.Set(ctx, tx, c.ID, 0, nil)
		})
		billing.Consume("bills", s.broker.Source("bills"), s.notes("billed", func(ctx context.Context, tx *memstore.Tx) error {
			return charges.PlanJSON(ctx, tx, "", 900)
		}))
		s.run(shop, billing)

		for i, order := range [][]yekbartest.Service{{shop, billing}, {billing, shop}} {
			s.publish("orders", fmt.Sprint("m", i))
			yekbartest.Wait(t, order...)
			s.want("ordered", "billed", "charged", "receipt")
		}
	})
}

func TestAdvanceMakesWorkDueInItsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t)
		store := memstore.New()
		app, replica := newQuietService(store), newQuietService(store)

		box := app.Outbox(s.broker.Publisher())
		escalation := app.Timer("escalation", s.notes("escalated", nil))
		reminder := app.Timer("reminder", s.notes("reminded", func(ctx context.Context, tx *memstore.Tx) error {
			return escalation.Set(ctx, tx, "o1", 2*time.Hour, nil)
		}))
		app.Consume("orders", s.broker.Source("orders"), s.notes("ordered", func(ctx context.Context, tx *memstore.Tx) error {
			return errors.Join(
				reminder.Set(ctx, tx, "o1", time.Hour, nil),
				box.AddAfter(ctx, tx, 2*time.Hour, &yekbar.Message{Topic: "surveys"}),
			)
		}))

		failures := 0
		replica.Consume("surveys", s.broker.Source("surveys"), func(context.Context, *memstore.Tx, *yekbar.Message) error {
			if failures++; failures == 1 {
				s.note("survey failed")
				return yekbar.RetryAfter(errors.New("not yet"), 2*time.Hour)
			}
			s.note("survey sent")
			return nil
		})
		s.run(app, replica)

		s.publish("orders", "m1")
		began := time.Now()
		yekbartest.Advance(t, 59*time.Minute, app, replica)
		s.want("ordered")
		yekbartest.Advance(t, 3*time.Hour, app, replica)
		s.want("reminded", "survey failed", "escalated")
		yekbartest.Advance(t, 2*time.Minute, app, replica)
		s.want("survey sent")

		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("that took %v, want little more than the handlers' 0.6 s", took)
		}
	})
}

func TestWaitLeavesLaterRetriesToAdvance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t)
		store := memstore.New()
		app := newQuietService(store)
		app.Consume("orders", s.broker.Source("orders"), func(context.Context, *memstore.Tx, *yekbar.Message) error {
			return errors.New("broken")
		})
		s.run(app)

		states := func() (all []yekbar.State) {
			for h, err := range store.Held(t.Context(), yekbar.HeldFilter{}) {
				must.Succeed(t, err)
				all = append(all, h.State)
			}
			return all
		}

		s.publish("orders", "m1")
		began := time.Now()
		yekbartest.Wait(t, app)
		afterWait := states()
		yekbartest.Advance(t, time.Hour, app)

		if got := fmt.Sprint(afterWait, states()); got != "[parked] [dead]" || time.Since(began) > time.Second {
			t.Errorf("the message was %s within %v, want parked and then dead at once", got, time.Since(began))
		}
	})
}

// refusingOnce refuses the messages of its first call.
type refusingOnce struct {
	broker.Publisher
	hasRefused atomic.Bool
}

func (p *refusingOnce) Unwrap() any { return p.Publisher }

func (p *refusingOnce) Publish(ctx context.Context, ms []*yekbar.Message) error {
	if p.hasRefused.Swap(true) {
		return p.Publisher.Publish(ctx, ms)
	}

	refusal := &broker.PublishError{Failed: map[int]error{}}
	for i := range ms {
		refusal.Failed[i] = yekbar.RetryAfter(errors.New("not now"), time.Minute)
	}
	return refusal
}

func TestAdvanceRetriesTheOutboxAndPassesARateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t)
		store := memstore.New()
		app := newQuietService(store)
		box := app.Outbox(&refusingOnce{Publisher: s.broker.Publisher()}, outbox.Config{})
		mails := app.Effect("mail", func(context.Context, *effect.Call) ([]byte, error) {
			s.note("mail")
			return nil, nil
		}, nil, effect.Config{Rate: 1.0 / 3600})
		s.run(app)
		yekbartest.Wait(t, app)

		err := store.InTx(t.Context(), func(ctx context.Context, tx *memstore.Tx) (err error) {
			for i := range 3 {
				err = errors.Join(err, box.AddJSON(ctx, tx, "stock", "tea", i), mails.PlanJSON(ctx, tx, fmt.Sprint("mail", i), i))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}

		yekbartest.Wait(t, app)
		s.want("mail")
		afterWait := len(s.broker.Messages("stock"))
		yekbartest.Advance(t, 3*time.Hour, app)
		s.want("mail", "mail")

		if published := len(s.broker.Messages("stock")); afterWait != 0 || published != 3 {
			t.Errorf("%d messages were published after Wait and %d after Advance, want 0 and 3", afterWait, published)
		}
	})
}

func TestWaitLeavesAPausedConsumerAndItsTimers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t)
		store := memstore.New()
		app := newQuietService(store)
		idle := app.Timer("idle", s.notes("closed", nil))
		app.Consume("sessions", s.broker.Source("events"), s.notes("beat", func(ctx context.Context, tx *memstore.Tx) error {
			return idle.Set(ctx, tx, "car", time.Hour, nil)
		}))
		s.run(app)

		pause := func(paused bool) {
			if err := store.SetPaused(t.Context(), "sessions", paused, yekbar.Actor{Name: "tester", Reason: "a test"}); err != nil {
				t.Fatal(err)
			}
			yekbartest.Wait(t, app)
		}

		s.publish("events", "m1")
		yekbartest.Wait(t, app)
		pause(true)
		s.publish("events", "m2")
		yekbartest.Advance(t, 2*time.Hour, app)
		s.want("beat")

		pause(false)
		s.want("beat")
		yekbartest.Advance(t, time.Hour, app)
		s.want("closed")
	})
}

// A fatalTest keeps the text of Fatalf.
type fatalTest struct {
	testing.TB
	text string
}

func (f *fatalTest) Fatalf(format string, args ...any) {
	f.text = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestWaitSaysWhyItFails(t *testing.T) {
	for want, prepare := range map[string]func(s *stage, app *service.Service[*memstore.Tx]){
		"call its Run in a goroutine": func(*stage, *service.Service[*memstore.Tx]) {},
		`Run has failed: yekbar/service: nothing was started: yekbar/service: consumer "orders" has no source`: func(s *stage, app *service.Service[*memstore.Tx]) {
			app.Consume("orders", nil, s.notes("", nil))
			s.run(app)
		},
		"broker unreachable": func(s *stage, app *service.Service[*memstore.Tx]) {
			app.Consume("orders", s.broker.Source("orders"), s.notes("", nil))
			s.broker.SetOutage(true)
			s.run(app)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			app := newQuietService(memstore.New())
			prepare(newStage(t), app)

			failed := &fatalTest{TB: t}
			var waiting sync.WaitGroup
			waiting.Go(func() { yekbartest.Wait(failed, app) })
			waiting.Wait()
			if !strings.Contains(failed.text, want) {
				t.Errorf("Wait has failed with %q, want %q", failed.text, want)
			}
		})
	}
}

func TestATimerIsAnOutput(t *testing.T) {
	store := memstore.New()
	idle := newQuietService(store).Timer("idle", yekbar.Ignore)
	err := store.InTx(t.Context(), func(ctx context.Context, tx *memstore.Tx) error {
		return errors.Join(idle.SetJSON(ctx, tx, "car", time.Hour, 1), idle.SetJSON(ctx, tx, "car", time.Hour, 2))
	})

	outputs, readErr := yekbartest.Outputs(t.Context(), store)
	if got := fmt.Sprint(outputs); got != "[timer idle key=car: 2]" || err != nil || readErr != nil {
		t.Errorf("the outputs are %s, with the errors %v and %v", got, err, readErr)
	}
}
