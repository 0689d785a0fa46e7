package worker_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// inLab runs a test in virtual time. It fails if the test returns an error.
func inLab(t *testing.T, name string, test func(l *lab) error) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			if err := test(newLab(t, nil)); err != nil {
				t.Error(err)
			}
		})
	})
}

// TestAnAttemptReturnsAllThatItTook has attempts that end in unusual ways. Afterwards the
// worker must go on.
func TestAnAttemptReturnsAllThatItTook(t *testing.T) {
	inLab(t, "more handlers are stuck than can be replaced, and then return", func(l *lab) error {
		ms := messages(200)
		publish(l.t, l.broker, ms...)
		until := time.Now().Add(2 * time.Minute)
		p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			sleep(time.Until(until))
			return apply(tx, m)
		}, yekbar.Config{Timeout: time.Second}, worker.Config{Concurrency: 4})
		runFor(time.Minute)
		if s, err := p.w.Stats(), p.w.Health(); s.StuckNow != 8 || err == nil {
			return fmt.Errorf("%d handlers are stuck, want 8; Health returned %w", s.StuckNow, err)
		}
		runFor(time.Hour)
		return errors.Join(p.w.Health(), l.appliedOnce(ids(ms)...))
	})
	inLab(t, "the probe after an outage is stuck", func(l *lab) error {
		release := make(chan struct{})
		defer close(release)
		var calls atomic.Int64
		p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			if calls.Add(1) == 1 {
				<-release
			}
			return apply(tx, m)
		}, yekbar.Config{Timeout: time.Second}, worker.Config{Concurrency: 2})
		p.outage(func() { publish(l.t, l.broker, messages(20)...) })
		runFor(10 * time.Minute)
		if s := p.w.Stats(); s.Applied != 19 || s.StuckNow != 1 {
			return fmt.Errorf("the worker's stats are %+v, want all applied but the stuck one", s)
		}
		return nil
	})
	inLab(t, "a parked probe takes too long, and is parked again", func(l *lab) error {
		var p *process
		var calls atomic.Int64
		p = l.start(func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			if m.ID == "new" { // it may be the first probe
				return apply(tx, m)
			}
			switch calls.Add(1) {
			case 1:
				return yekbar.RetryAfter(errors.New("later"), time.Minute)
			case 2:
				p.db.down.Store(true)
			case 3:
				<-ctx.Done()
				return yekbar.RetryAfter(ctx.Err(), 24*time.Hour)
			}
			return apply(tx, m)
		}, yekbar.Config{Timeout: time.Second}, worker.Config{Backoff: yekbar.Backoff{Min: 24 * time.Hour}})
		publish(l.t, l.broker, &yekbar.Message{ID: "parked"})
		runFor(90 * time.Second)
		// The call of Receive that began before the outage ends with a delivery that is lost.
		publish(l.t, l.broker, &yekbar.Message{ID: "new"})
		runFor(time.Second)
		l.broker.LoseLeases(topic)
		runFor(time.Minute)
		p.db.down.Store(false)
		runFor(time.Hour)
		return l.appliedOnce("new")
	})
	inLab(t, "the answers to four records of a start are lost", func(l *lab) error {
		l.redeliver(&yekbar.Message{ID: "m-1"})
		store := &faultyStore{Store: l.store}
		store.startLost.Store(4)
		defer l.startOver(store, applyAll, worker.Config{})()
		runFor(time.Hour)
		return l.appliedOnce("m-1")
	})
}

// outage makes the database unavailable for a minute. during is called at its beginning.
func (p *process) outage(during func()) {
	runFor(time.Second)
	p.db.down.Store(true)
	during()
	runFor(time.Minute)
	p.db.down.Store(false)
}

// TestALockedTableAtTheStart lets the first query for a claim wait for a minute.
func TestALockedTableAtTheStart(t *testing.T) {
	inLab(t, "the worker waits", func(l *lab) error {
		publish(t, l.broker, messages(1)...)
		l.changeDatabase = func(d *database) { d.forgetsPositions = true }
		if err := l.runBriefly(yekbar.Config{}, worker.Config{}); err != nil {
			return err
		}
		stop := l.startOver(&faultyStore{Store: l.store, lockedUntil: time.Now().Add(time.Minute)}, applyAll, worker.Config{})
		defer stop()
		publish(t, l.broker, messages(2)[1:]...)
		runFor(5 * time.Minute)
		return l.appliedOnce("m-1", "m-2")
	})
}

// TestFollowersWait disturbs the first messages of a key. The later ones must not pass them.
func TestFollowersWait(t *testing.T) {
	byKey := worker.Config{Order: worker.ByKey, SingleProcess: true, Concurrency: 1, Batch: 10}
	inOrder := func(l *lab, n int) error {
		if got, want := l.keyLog("A"), strings.Join(ids(keyMessages("A", n)), " "); got != want {
			return fmt.Errorf("the messages took effect as %q, want %q", got, want)
		}
		return nil
	}
	inLab(t, "parking the second one of a batch fails", func(l *lab) error {
		store, ms := &faultyStore{Store: l.store}, keyMessages("A", 3)
		var calls atomic.Int64
		defer l.startOver(store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			switch {
			case m.ID == "busy":
				sleep(time.Second) // so that the others share a batch
			case calls.Add(1) == 1:
				return yekbar.RetryAfter(errors.New("later"), time.Minute)
			}
			return appendToKeyLog(tx, m)
		}, byKey)()
		publish(t, l.broker, ms[0])
		runFor(time.Second)
		publish(t, l.broker, &yekbar.Message{ID: "busy"})
		runFor(time.Millisecond)
		store.holdRefused.Store(1)
		publish(t, l.broker, ms[1:]...)
		runFor(time.Hour)
		return inOrder(l, 3)
	})
	inLab(t, "the first one comes again before its lost delivery is dropped", func(l *lab) error {
		ms := keyMessages("A", 2)
		var calls atomic.Int64
		l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			if calls.Add(1) == 1 {
				sleep(2 * time.Second)
			}
			return appendToKeyLog(tx, m)
		}, yekbar.Config{}, byKey)
		publish(t, l.broker, ms[0])
		runFor(time.Second)
		l.broker.LoseLeases(topic)
		runFor(time.Millisecond)
		l.broker.SlowReceive(time.Second / 2)
		runFor(5 * time.Second)
		if l.broker.Counts(topic).Deliveries != 2 {
			return fmt.Errorf("the broker's counts are %+v, want 2 deliveries: a copy that is given back can be overtaken", l.broker.Counts(topic))
		}
		publish(t, l.broker, ms[1])
		runFor(time.Minute)
		return inOrder(l, 2)
	})
	inLab(t, "another key's handler is stuck in their batch", func(l *lab) error {
		var stuck atomic.Bool
		l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			if m.ID == "busy" || m.ID == "stuck" && !stuck.Swap(true) {
				sleep(map[string]time.Duration{"busy": time.Second / 2, "stuck": time.Minute}[m.ID])
			}
			return appendToKeyLog(tx, m)
		}, yekbar.Config{Timeout: time.Second}, byKey)
		publish(t, l.broker, &yekbar.Message{ID: "busy"})
		runFor(time.Millisecond)
		publish(t, l.broker, append(keyMessages("A", 3), &yekbar.Message{ID: "stuck"})...)
		runFor(time.Hour)
		return inOrder(l, 3)
	})
}

// redeliver publishes a message that the broker has delivered once.
func (l *lab) redeliver(m *yekbar.Message) {
	publish(l.t, l.broker, m)
	source := l.broker.Source(topic)
	if _, err := source.Receive(l.t.Context(), 1); errors.Join(err, source.Close(l.t.Context())) != nil {
		l.t.Fatal("the first delivery failed")
	}
}

// startOver starts a worker over another store. The returned function stops it.
func (l *lab) startOver(store yekbar.Store[*memstore.Tx], h handler, c worker.Config) (stop func()) {
	consumer, err := yekbar.NewConsumer("inventory", store, h, yekbar.Config{})
	if err != nil {
		l.t.Fatal(err)
	}
	_, end := startWorker(l.t, l.broker.Source(topic), consumer, c)
	return func() {
		if err := end(); err != nil {
			l.t.Error(err)
		}
	}
}

// A faultyStore fails as often as its counters say.
type faultyStore struct {
	*memtest.Store
	startLost, holdRefused, failureHangs, beginRefused atomic.Int64

	lockedUntil time.Time // Claim doesn't answer before then
}

func (s *faultyStore) Start(ctx context.Context, consumer, id string, within time.Duration) (storage.Attempts, error) {
	a, err := s.Store.Start(ctx, consumer, id, within)
	if id == "m-1" && !a.Running && within > 0 && s.startLost.Add(-1) >= 0 {
		return storage.Attempts{}, yekbar.ErrCommitUnknown
	}
	return a, err
}

func (s *faultyStore) Hold(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (bool, error) {
	if s.holdRefused.Add(-1) >= 0 {
		return false, yekbar.ErrUnavailable
	}
	return s.Store.Hold(ctx, h, version)
}

func (s *faultyStore) AddFailure(ctx context.Context, consumer, id, failure string) (storage.Attempts, error) {
	if s.failureHangs.Add(-1) >= 0 {
		<-ctx.Done()
	}
	return s.Store.AddFailure(ctx, consumer, id, failure)
}

func (s *faultyStore) Attempt(ctx context.Context, cs []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) ([]yekbar.Claimed, error) {
	if s.beginRefused.Add(-1) >= 0 {
		return nil, errors.New("BEGIN: error 3854")
	}
	return s.Store.Attempt(ctx, cs, fn)
}

func (s *faultyStore) Claim(ctx context.Context, consumer, id string) (yekbar.Claimed, error) {
	select {
	case <-time.After(time.Until(s.lockedUntil)):
		return s.Store.Claim(ctx, consumer, id)
	case <-ctx.Done():
		return yekbar.Claimed{}, ctx.Err()
	}
}

func (s *faultyStore) Trail() trail.Reader { return claimByClaim{s.Store.Trail(), s} }
