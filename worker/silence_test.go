package worker_test

import (
	"context"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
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
	return s.troubledStore.Attempt(yekbar.Connected(ctx), cs, fn)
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
