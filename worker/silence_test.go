package worker_test

import (
	"context"
	"errors"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/handlertx"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func (s *troubledStore) Positions(ctx context.Context, consumer string) (map[string]string, error) {
	if err := s.meet(ctx, "Positions"); err != nil {
		return nil, err
	}
	return s.Store.Positions(ctx, consumer)
}

func TestAStartLeavesASilentConnection(t *testing.T) {
	for _, method := range []string{"Check", "Register", "Positions", "Watermark"} {
		examine(t, method, func(p *patient) {
			p.store.troubles.Store(method, deadSession)
			p.start("inventory", worker.Config{})
			p.wantReady(false)

			p.store.troubles.Clear()
			runFor(30 * time.Second)
			p.wantReady(true)
		})

		examine(t, method+" is only slow", func(p *patient) {
			p.store.troubles.Store(method, 55*time.Second)
			p.start("inventory", worker.Config{})
			select {
			case <-p.w.Prepared():
			case <-time.After(10 * time.Minute):
				p.t.Errorf("the worker has not started: %v", p.w.Health())
			}
		})
	}
}

func TestOneSilentConnectionIsNoProblemOfPruning(t *testing.T) {
	examine(t, "Prune", func(p *patient) {
		p.store.troubles.Store("Prune", deadSession)
		p.start("inventory", worker.Config{})
		p.store.troubles.Clear()
		p.stays(3*time.Minute, "")
	})
}

func (s *troubledStore) Held(ctx context.Context, f yekbar.HeldFilter) iter.Seq2[*yekbar.HeldMessage, error] {
	if err := s.meet(ctx, "Held"); err != nil {
		return func(yield func(*yekbar.HeldMessage, error) bool) { yield(nil, err) }
	}
	return s.Store.Held(ctx, f)
}

func (s *troubledStore) LastApplied(ctx context.Context, consumer string) (time.Time, error) {
	if err := s.meet(ctx, "LastApplied"); err != nil {
		return time.Time{}, err
	}
	return s.Store.LastApplied(ctx, consumer)
}

func TestTheSearchForVictimsLeavesASilentConnection(t *testing.T) {
	// Two processes of a broken release make messages dead. The second one pauses itself, and
	// searches for the victims of both.
	breakRelease := func(p *patient, method string, trouble any) {
		p.store.troubles.Store("handler", yekbar.Permanent(errors.New("no price")))
		p.start("inventory", worker.Config{})
		publish(p.t, p.broker, messages(43)[:3]...)
		runFor(time.Minute)
		must.Succeed(p.t, p.stop())

		p.start("inventory", worker.Config{})
		p.store.troubles.Store(method, trouble)
		publish(p.t, p.broker, messages(43)[3:]...)
		runFor(10 * time.Second)
		if dead := p.countDead(); dead <= 3 {
			p.t.Fatalf("only %d messages are dead before the search has an answer", dead)
		}
	}

	for _, method := range []string{"Held", "LastApplied"} {
		examine(t, method, func(p *patient) {
			breakRelease(p, method, deadSession)
			p.store.troubles.Delete(method)
			runFor(30 * time.Second)
			p.wantNoDead()
		})

		examine(t, method+" is only slow", func(p *patient) {
			breakRelease(p, method, 55*time.Second)
			runFor(5 * time.Minute)
			p.wantNoDead()
		})
	}
}

func (s *troubledStore) Eraser() erasure.Eraser { return troubledEraser{s.Store.Eraser(), s} }

type troubledEraser struct {
	erasure.Eraser
	store *troubledStore
}

func (e troubledEraser) ExpireDead(ctx context.Context, step erasure.Step) ([]int64, error) {
	if err := e.store.meet(ctx, "ExpireDead"); err != nil {
		return nil, err
	}
	return e.Eraser.ExpireDead(ctx, step)
}

func TestAnExpiryLeavesASilentConnection(t *testing.T) {
	beginPass := func(p *patient, trouble any) {
		p.store.troubles.Store("handler", yekbar.Permanent(errors.New("no price")))
		p.store.troubles.Store("ExpireDead", trouble)
		p.start("inventory", worker.Config{ExpireDead: time.Second})
		publish(p.t, p.broker, messages(1)...)

		runFor(time.Minute) // the first pass begins a minute after the start
		if dead := p.countDead(); dead != 1 {
			p.t.Fatalf("%d messages are dead before the expiry has an answer, want 1", dead)
		}
	}

	examine(t, "silent", func(p *patient) {
		beginPass(p, deadSession)
		p.store.troubles.Clear()
		runFor(30 * time.Second)
		p.wantNoDead()
	})

	examine(t, "only slow", func(p *patient) {
		beginPass(p, 4*time.Minute)
		runFor(15 * time.Minute)
		p.wantNoDead()
	})
}

func (p *patient) countDead() int { return (&lab{t: p.t, store: p.store.Store}).countDead() }

func (p *patient) wantNoDead() {
	p.t.Helper()
	if dead := p.countDead(); dead != 0 {
		p.t.Errorf("%d messages are still dead", dead)
	}
}

func TestALargeBatchLeavesASilentConnection(t *testing.T) {
	examine(t, "Attempt", func(p *patient) {
		handle := func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }
		consumer := must.Get(yekbar.NewConsumer("inventory", connectedStore{p.store}, handle, yekbar.Config{}))
		p.store.troubles.Store("Attempt", deadSession)
		time.AfterFunc(time.Second, p.store.troubles.Clear)

		began := time.Now()
		results := consumer.ProcessBatch(p.t.Context(), keyMessages("a", 100))
		if took := time.Since(began); took > 35*time.Second || results[0].Outcome != yekbar.Applied {
			p.t.Errorf("after %v: %+v", took, results[0])
		}
	})
}

// A connectedStore meets its trouble when it already has a connection.
type connectedStore struct{ *troubledStore }

func (s connectedStore) Attempt(ctx context.Context, cs []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) ([]yekbar.Claimed, error) {
	return s.troubledStore.Attempt(handlertx.Connected(ctx), cs, fn)
}

func TestAStopWithASilentDatabaseEndsSoonAfterGrace(t *testing.T) {
	for _, silentFor := range []time.Duration{time.Second, 5 * time.Second, 21 * time.Second, 2 * time.Minute} {
		examine(t, silentFor.String(), func(p *patient) {
			p.start("inventory", worker.Config{})
			publish(p.t, p.broker, keyMessages("a", 3)...)
			runFor(100 * time.Millisecond)

			p.store.troubles.Store("*", deadSession)
			publish(p.t, p.broker, keyMessages("b", 3)...)
			runFor(silentFor)

			began := time.Now()
			err := p.stop()
			if took := time.Since(began); err != nil || took > 25*time.Second {
				p.t.Errorf("Run has returned %v after %v", err, took)
			}
		})
	}
}

// Nothing cancels a COMMIT, or the record of a call's answer. If the network is gone, they can use up
// most of the 40 seconds that docs/production/kubernetes.md allows after Grace.
func TestAStopWaitsOnlyBrieflyAfterAHandlerThatEndedLate(t *testing.T) {
	const grace, late = time.Second, 29 * time.Second
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, func(c *broker.Capabilities) { c.Lease = time.Hour })
		endLate := func(ctx context.Context, _ *memstore.Tx, _ *yekbar.Message) error {
			<-ctx.Done()
			sleep(late)
			return yekbar.ErrUnavailable
		}
		p := l.start(endLate, yekbar.Config{}, worker.Config{Grace: grace})
		publish(t, l.broker, messages(1)...)
		runFor(time.Second)

		l.broker.SetOutage(true)
		began := time.Now()
		err := p.stop()
		if rest := time.Since(began) - grace - late; !errors.Is(err, broker.ErrOutage) || rest > 5*time.Second {
			t.Errorf("Run has returned %v, %v after the handler's end", err, rest)
		}
	})
}
