package settings_test

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/parts/claims"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func renaming(name, former string) release {
	return release{consumer: name, worker: worker.Config{FormerNames: []string{former}}}
}

func TestARollingRename(t *testing.T) {
	for name, first := range map[string]release{"and back": {}, "of workers without minutes": {worker: worker.Config{NoMinutes: true}}} {
		onSite(t, name, func(s *site) {
			old, orders := s.start(first), 0
			s.pass(time.Millisecond)
			for _, next := range []release{renaming("inventory", "stock"), renaming("stock", "inventory")} {
				p := s.start(next)
				for step := range 12 {
					if step == 6 {
						must.Succeed(s, p.app.Workers()[1].Health())
						s.wantLog(old, "")
					}
					orders++
					s.order(1, orders)
					s.pass(20 * time.Second)
				}
				s.wantExact(orders)
				s.wantRefusal(s.run(release{consumer: next.worker.FormerNames[0]}), `take the rename back, start them with worker.Config{FormerNames: []string{"`+next.consumer)
				old = p
			}
			s.wantLog(old, "")
			s.wantDoctor("")
		})
	}
	onSite(t, "of an effect", func(s *site) {
		old := s.start(release{})
		s.pass(time.Minute)
		p := s.start(release{effect: "pay", caller: worker.Config{FormerNames: []string{"charge"}}})
		s.plan(old, "both")
		s.plan(p, "both")
		s.order(1, 40)
		s.pass(time.Minute)
		s.wantLog(old, "")
		s.pass(time.Minute)
		s.plan(old, "late") // by a process without workers
		s.pass(65 * time.Second)
		s.wantExact(40)
		if s.charged("both") != 1 || s.charged("late") != 1 {
			s.Errorf("%d and %d charges", s.charged("both"), s.charged("late"))
		}
		s.wantLog(p, "")
	})
	for name, pauses := range map[string]bool{"of ordered effects is warned of": false, "unless they are paused": true} {
		onSite(t, name, func(s *site) {
			must.Succeed(s, s.store.SetPaused(s.Context(), "charge", pauses, ada))
			s.start(release{})
			s.pass(time.Minute)
			p := s.start(release{effect: "pay", caller: worker.Config{FormerNames: []string{"charge"}}})
			must.Succeed(s, s.store.InTx(s.Context(), func(ctx context.Context, tx tx) error {
				return p.charges.Plan(ctx, tx, &yekbar.Message{ID: "1", OrderingKey: "ann"})
			}))
			s.pass(time.Minute)
			s.wantLog(p, map[bool]string{false: "can overtake them"}[pauses])
		})
	}
	onSite(t, "stops a worker that was cut off, before its first claim", func(s *site) {
		s.order(1, 1)
		s.run(release{})
		store := &cutOff{Store: s.store}
		s.start(release{store: store})
		s.pass(time.Second)
		store.cut.Store(true)
		s.pass(61500 * time.Millisecond)
		must.Succeed(s, s.store.Register(s.Context(), storage.Registration{Consumer: "inventory", FormerNames: []string{"stock"}}))
		store.cut.Store(false)
		s.order(1, 1)
		s.pass(time.Minute)
		s.wantExact(1)
	})
	for name, orders := range map[string]int{"stops a busy worker that it has overlooked": 3, "and an idle one": 0} {
		onSite(t, name, func(s *site) {
			s.order(1, 3)
			s.run(release{})
			old := s.start(release{})
			s.order(4, 3+orders)
			s.pass(5 * time.Second)
			must.Succeed(s, s.store.Register(s.Context(), storage.Registration{Consumer: "inventory", FormerNames: []string{"stock"}}))
			s.pass(2 * time.Second)
			s.order(1, 3)
			s.pass(time.Minute)
			s.wantRefusal(old, "was renamed")
			s.wantExact(3)
			s.wantPaused("charge", false)
		})
	}
}

// A rename waits for the old workers, and the database changes meanwhile.
func TestAStartGoesByTheSettingsAfterItsWait(t *testing.T) {
	onSite(t, "a gap that a person has accepted is no sign of an edited ID", func(s *site) {
		s.order(1, 3)
		old := s.start(release{})
		s.pass(time.Minute)
		p := s.start(renaming("inventory", "stock"))
		s.pass(time.Minute)

		s.wantLog(old, "")
		s.oldProgram(4, 4+claims.Sample)
		s.acceptGap()

		s.pass(2 * time.Minute)
		s.wantLog(p, "")
		s.wantDoctor("")
	})
	onSite(t, "a switch of the scope is refused, although the first claims came late", func(s *site) {
		old := s.start(release{})
		s.pass(time.Minute)
		switched := renaming("inventory", "stock")
		switched.config.Scope = yekbar.ScopeTopic
		p := s.start(switched)
		s.pass(time.Minute)

		s.order(1, 3)
		s.pass(time.Minute)
		s.wantLog(old, "")

		s.order(1, 3)
		s.pass(2 * time.Minute)
		s.wantRefusal(p, "ScopeGlobal keeps the claims valid")
		s.wantExact(3)
	})
}

// The old worker gives no sign of life, so only the pause of its name can stop it.
func TestARenameStopsAnOverlookedWorkerBeforeTheMove(t *testing.T) {
	for after := 100 * time.Millisecond; after < 2*time.Second; after += 600 * time.Millisecond {
		for _, cut := range []bool{false, true} {
			onSite(t, fmt.Sprint(after, ", cut off: ", cut), func(s *site) {
				store := &cutOff{Store: s.store}
				old := s.start(release{store: store})
				s.order(1, 3)
				s.pass(time.Minute + after)
				store.cut.Store(cut)
				next := renaming("inventory", "stock")
				next.store = blind{s.store}
				p := s.start(next)
				for range 100 {
					s.pass(100 * time.Millisecond)
					s.order(1, 3)
				}
				store.cut.Store(false)
				s.pass(2 * time.Minute)
				s.wantRefusal(old, "was renamed")
				s.order(4, 4)
				s.pass(time.Minute)
				s.wantExact(4)
				s.wantLog(p, "")
			})
		}
	}
}

func TestOnlyALastDeliveryIsParkedUnderAFormerName(t *testing.T) {
	for limit, parked := range map[int]bool{2: true, 4: false} {
		onSite(t, fmt.Sprint("delivery 2 of ", limit), func(s *site) {
			caps := membroker.Typical()
			caps.MaxAttempts = limit
			s.broker = membroker.New(membroker.Config{Capabilities: caps})
			s.order(1, 1)
			other := s.broker.Source("orders")
			_, err := other.Receive(s.Context(), 1)
			must.Succeed(s, err)
			store := &cutOff{Store: s.store}
			old := s.start(release{store: store})
			s.pass(time.Second)
			store.cut.Store(true)
			s.pass(10 * time.Second)
			must.Succeed(s, s.store.Register(s.Context(), storage.Registration{Consumer: "inventory", FormerNames: []string{"stock"}}))
			store.cut.Store(false)
			must.Succeed(s, other.Close(s.Context()))
			s.pass(time.Minute)
			s.wantRefusal(old, "was renamed")
			if _, err := s.store.Claim(s.Context(), "stock", "1"); (err == nil) != parked {
				s.Errorf("the claim under the former name: %v; want one: %v", err, parked)
			}
			s.run(renaming("inventory", "stock"))
			s.wantExact(1)
		})
	}
}

func TestALastDeliveryWhoseClaimMovesAfterTheLookIsNotApplied(t *testing.T) {
	onSite(t, "delivery 2 of 2", func(s *site) {
		caps := membroker.Typical()
		caps.MaxAttempts = 2
		s.broker = membroker.New(membroker.Config{Capabilities: caps})
		s.order(1, 1)
		s.run(release{})
		s.order(1, 1)
		other := s.broker.Source("orders")
		_, err := other.Receive(s.Context(), 1)
		must.Succeed(s, err)
		store := &movesAfterAttempt{cutOff: cutOff{Store: s.store}}
		old := s.start(release{store: store})
		s.pass(time.Second)
		store.cut.Store(true)
		s.pass(10 * time.Second)
		must.Succeed(s, other.Close(s.Context()))
		s.pass(2 * time.Minute)
		s.wantRefusal(old, "was renamed")
		s.wantExact(1)
	})
}

type movesAfterAttempt struct{ cutOff }

func (s *movesAfterAttempt) Attempt(ctx context.Context, claims []yekbar.Claim, f func(context.Context, tx, []int) error) ([]yekbar.Claimed, error) {
	found, err := s.Store.Attempt(ctx, claims, f)
	if err == nil && s.cut.Swap(false) {
		err = s.Register(ctx, storage.Registration{Consumer: "inventory", FormerNames: []string{"stock"}})
	}
	return found, err
}

func TestARenameWaitsForAnOpenClaim(t *testing.T) {
	onSite(t, "and reports a long wait", func(s *site) {
		s.run(release{})
		var p *pod
		_, err := s.store.Attempt(s.Context(), []yekbar.Claim{{Consumer: "stock", MessageID: "1"}}, func(ctx context.Context, tx tx, _ []int) error {
			p = s.start(renaming("inventory", "stock"))
			s.order(1, 2)
			s.pass(time.Minute)
			must.Succeed(s, p.app.Workers()[1].Health())
			s.pass(2 * time.Minute)
			m := &yekbar.Message{ID: "1"}
			return cmp.Or(book(ctx, tx, m), p.charges.Plan(ctx, tx, m))
		})
		must.Succeed(s, err)
		s.pass(time.Minute)
		must.Succeed(s, p.app.Workers()[1].Health())
		s.wantExact(2)
		s.wantLog(p, "waits for open transactions")
	})
}

// To a blind store, all workers seem to have ended a day ago.
type blind struct{ *memtest.Store }

func (blind) MinuteClock(context.Context) (time.Time, error) {
	return time.Now().Add(24 * time.Hour), nil
}

type cutOff struct {
	*memtest.Store
	cut atomic.Bool
}

func (s *cutOff) Paused(ctx context.Context, consumer string) (yekbar.Actor, bool, error) {
	if s.cut.Load() {
		return yekbar.Actor{}, false, yekbar.ErrUnavailable
	}
	return s.Store.Paused(ctx, consumer)
}

func TestTwoConsumersOfOneQueue(t *testing.T) {
	const cure = "durable, group or queue of its own"
	onSite(t, "in one service", func(s *site) {
		unnamed := plainSource{s.broker.Source("orders")}
		for _, c := range []struct {
			a, b    broker.Source
			refused bool
		}{
			{unnamed, unnamed, true},
			{s.broker.Source("orders"), s.broker.Source("refunds", "orders"), true},
			{s.broker.Source("orders"), s.broker.Source("refunds"), false},
			{s.broker.Source("orders"), newBroker().Source("orders"), false},
		} {
			for _, second := range []string{"mail", "stock"} {
				app := service.New(s.store, service.Config{})
				app.Consume("stock", c.a, book, yekbar.Config{}, worker.Config{})
				app.Consume(second, c.b, book, yekbar.Config{Scope: yekbar.ScopeGlobal}, worker.Config{})
				if err := app.Err(); (err != nil) != c.refused {
					s.Errorf("%+v, %s: the error is %v", c, second, err)
				}
			}
		}
	})
	onSite(t, "in two processes", func(s *site) {
		p := s.start(release{})
		s.pass(time.Millisecond)
		for range 2 {
			s.wantRefusal(s.run(release{consumer: "mail"}), cure)
		}
		s.wantLog(s.run(release{}), "")
		s.wantLog(s.run(release{consumer: "mail", source: newBroker().Source("orders")}), "")
		s.wantLog(p, "")
	})
	onSite(t, "that start at once", func(s *site) {
		a, b := s.start(s.slowly(release{}, time.Second)), s.start(s.slowly(release{consumer: "mail"}, 1100*time.Millisecond))
		s.pass(time.Minute)
		s.wantRefusal(b, cure)
		s.wantLog(a, "")
		must.Succeed(s, s.store.Register(s.Context(), storage.Registration{Consumer: "mail", Subscription: "its own"}))
	})
}

func (s slowSource) QueueIDs() []string { return s.Source.(broker.Distinct).QueueIDs() }

func TestAWrapperNeedsNoUnwrapOfItsOwn(t *testing.T) {
	onSite(t, "for a rename", func(s *site) {
		c, err := yekbar.NewConsumer("stock", struct{ yekbar.Store[tx] }{memstore.New()}, book, yekbar.Config{})
		must.Succeed(s, err)
		_, err = worker.New(s.broker.Source("orders"), c, worker.Config{FormerNames: []string{"old"}})
		must.Succeed(s, err)
		_, err = c.Process(s.Context(), &yekbar.Message{ID: "1"})
		must.Succeed(s, err)
	})
}
