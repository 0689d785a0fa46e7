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
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func TestRetention(t *testing.T) {
	prove(t, []guarantee{
		{"while claims expire faster than they are deleted, Stats and Health say so", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			store := &endlessPruning{Store: l.store}
			store.finishes.Store(twin)
			consumer, err := yekbar.NewConsumer("inventory", store, applyAll, yekbar.Config{Retention: time.Hour})
			if err != nil {
				return err
			}
			w, stop := startWorker(t, l.broker.Source(topic), consumer, worker.Config{})
			runFor(55 * time.Minute)
			early := w.Health()
			runFor(10 * time.Minute)
			late, behind := w.Health(), w.Stats().PruneBehind
			store.finishes.Store(true)
			runFor(2 * time.Minute)
			after := w.Health()
			if early != nil || !strings.Contains(fmt.Sprint(late), "retention: deleting old claims has not caught up") || behind < time.Hour || after != nil {
				err = fmt.Errorf("Health is %w after 55 minutes, %w after 65, and %w when all is deleted; PruneBehind was %v", early, late, after, behind)
			}
			return errors.Join(err, stop())
		}},
		{"a message that is older than the watermark is set aside, not applied again", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			l.changeDatabase = func(d *database) { d.findsEveryClaim = twin }
			publish(t, l.broker, messages(1)...)
			keep := yekbar.Config{Retention: time.Hour}
			p := l.start(applyAll, keep, worker.Config{})
			runFor(time.Second)
			if err := p.stop(); err != nil {
				return err
			}
			// While the consumer runs over another broker, the watermark moves
			// and the claim is deleted. Then the old message is delivered again.
			idle := newBroker(t)
			other, err := yekbar.NewConsumer("inventory", l.store, applyAll, keep)
			if err != nil {
				return err
			}
			_, stop := startWorker(t, idle.Source(topic), other, worker.Config{TakesOver: "a test"})
			runFor(5 * time.Hour)
			if err := stop(); err != nil {
				return err
			}
			if _, err := l.store.Claim(t.Context(), "inventory", "m-1"); !errors.Is(err, yekbar.ErrNoClaim) {
				return fmt.Errorf("the old claim was not deleted: %w", err)
			}
			if err := l.broker.Source(topic).(broker.Positioner).Rewind(t.Context(), map[string]string{topic: "0"}); err != nil {
				return err
			}
			publish(t, l.broker, &yekbar.Message{ID: "young"})
			p = l.start(applyAll, keep, worker.Config{TakesOver: "a test"})
			runFor(time.Minute)
			if err := p.stop(); err != nil {
				return err
			}
			if held := heldMessages(t, l.store); len(held) != 1 || held[0].Reason != yekbar.ReasonBeyond || held[0].MessageID != "m-1" {
				return fmt.Errorf("the database holds %v", held)
			}
			return l.appliedOnce("m-1", "young")
		}},
		{"after a long stop, claims of messages that may be redelivered are kept", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			keep := yekbar.Config{Retention: time.Hour}
			p := l.start(applyAll, keep, worker.Config{})
			runFor(time.Hour)
			publish(t, l.broker, messages(1)...)
			if twin { // the consumer didn't stop
				runFor(5 * time.Hour)
			}
			runFor(time.Second)
			if err := p.stop(); err != nil {
				return err
			}
			sleep(5 * time.Hour)
			p = l.start(applyAll, keep, worker.Config{})
			runFor(5 * time.Minute)
			if err := p.stop(); err != nil {
				return err
			}
			_, err := l.store.Claim(t.Context(), "inventory", "m-1")
			return err
		}},
		{"a retention that is shorter than the broker's redelivery needs a reason", func(t *testing.T, twin bool) error {
			l := newLab(t, func(c *broker.Capabilities) { c.Redelivery = 7 * 24 * time.Hour })
			keep := yekbar.Config{Retention: time.Hour}
			if twin {
				keep.Retention = 8 * 24 * time.Hour
			}
			if _, err := l.open(applyAll, keep, worker.Config{}); err == nil {
				return errors.New("New accepts the short retention without a reason")
			}
			_, err := l.open(applyAll, keep, worker.Config{AllowShortRetention: "IDs are reused daily"})
			return err
		}},
	})
}

// endlessPruning is a store that always has more expired claims. Each transaction
// that deletes some takes a tenth of a second.
type endlessPruning struct {
	*memtest.Store
	finishes atomic.Bool // one transaction deletes all
}

func (s *endlessPruning) Prune(_ context.Context, _ string, limit int) (deleted int, more bool, err error) {
	sleep(100 * time.Millisecond)
	return limit, !s.finishes.Load(), nil
}

// shakyPruning has outages, and may refuse to delete claims.
type shakyPruning struct {
	endlessPruning
	refusal error
	down    atomic.Bool
}

func (s *shakyPruning) Prune(ctx context.Context, consumer string, limit int) (deleted int, more bool, err error) {
	if s.refusal != nil {
		return 0, false, s.refusal
	}
	return s.endlessPruning.Prune(ctx, consumer, limit)
}

func (s *shakyPruning) Attempt(ctx context.Context, claims []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) ([]yekbar.Claimed, error) {
	if s.down.Load() {
		return nil, yekbar.ErrUnavailable
	}
	return s.Store.Attempt(ctx, claims, fn)
}

func TestAnOutageHidesNoProblemOfPruning(t *testing.T) {
	for want, refusal := range map[string]error{"retention: deleting old claims": nil, "prune: no right": errors.New("no right")} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, nil)
			store := &shakyPruning{endlessPruning: endlessPruning{Store: l.store}, refusal: refusal}
			consumer, err := yekbar.NewConsumer("inventory", store, applyAll, yekbar.Config{Retention: time.Hour})
			if err != nil {
				t.Fatal(err)
			}
			w, stop := startWorker(t, l.broker.Source(topic), consumer, worker.Config{NoMinutes: true})
			runFor(65 * time.Minute)
			store.down.Store(true)
			l.redeliver(&yekbar.Message{ID: "a", Topic: topic})
			for second := range 600 {
				runFor(time.Second)
				if !strings.Contains(fmt.Sprint(w.Health()), want) {
					t.Fatalf("%d s after the beginning of an outage of 300 s, Health is %v; want %q", second, w.Health(), want)
				}
				store.down.Store(second < 300)
			}
			if err := errors.Join(l.appliedOnce("a"), stop()); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestAnOldMessageComesAgain delivers a message again whose claim is older than the
// watermark. It must not take effect twice.
func TestAnOldMessageComesAgain(t *testing.T) {
	comesAgain := func(l *lab, before func(*latePruning) error) error {
		ctx, keep := l.t.Context(), yekbar.Config{Retention: time.Hour}
		publish(l.t, l.broker, &yekbar.Message{ID: "old", OrderingKey: "A"})
		err := l.runBriefly(keep, worker.Config{})
		for i := 0; i < 300 && err == nil; i++ {
			sleep(time.Minute)
			_, err = l.store.Watermark(ctx, "inventory", keep.Retention)
		}
		store := &latePruning{Store: l.store}
		consumer, newErr := yekbar.NewConsumer("inventory", store, applyAll, keep)
		err = errors.Join(err, newErr, before(store), l.broker.Source(topic).(broker.Positioner).Rewind(ctx, map[string]string{topic: "0"}))
		if err != nil {
			return err
		}
		_, stop := startWorker(l.t, l.broker.Source(topic), consumer, worker.Config{TakesOver: "a test", Order: worker.ByKey, SingleProcess: true})
		runFor(10 * time.Minute)
		if store.pruned.Load() == 0 {
			err = errors.New("no claim was deleted")
		}
		return errors.Join(err, stop(), l.appliedOnce("old"))
	}
	inLab(t, "its claim is deleted just after it was read", func(l *lab) error {
		return comesAgain(l, func(*latePruning) error { return nil })
	})
	inLab(t, "its claim is gone, and its key waits for a parked message", func(l *lab) error {
		return comesAgain(l, func(s *latePruning) error {
			_, err := s.Hold(t.Context(), &yekbar.HeldMessage{
				Consumer: "inventory", MessageID: "parked", Message: yekbar.Message{ID: "parked", OrderingKey: "A"},
				State: yekbar.StateParked, Reason: yekbar.ReasonDelayed, Delay: time.Minute, Ordered: true,
			}, storage.AnyVersion)
			return errors.Join(err, s.prune(t.Context()))
		})
	})
}

// latePruning deletes old claims only just after one was read.
type latePruning struct {
	*memtest.Store
	pruned atomic.Int64
}

func (*latePruning) Prune(context.Context, string, int) (int, bool, error) { return 0, false, nil }

func (s *latePruning) prune(ctx context.Context) error {
	n, _, err := s.Store.Prune(ctx, "inventory", 100)
	s.pruned.Add(int64(n))
	return err
}

func (s *latePruning) Claim(ctx context.Context, consumer, id string) (yekbar.Claimed, error) {
	c, err := s.Store.Claim(ctx, consumer, id)
	return c, errors.Join(err, s.prune(ctx))
}

func (s *latePruning) Trail() trail.Reader { return claimByClaim{s.Store.Trail(), s} }

// countedPruning is a user's wrapper of Prune.
type countedPruning struct {
	*memtest.Store
	calls atomic.Int64
}

func (s *countedPruning) Prune(ctx context.Context, consumer string, limit int) (int, bool, error) {
	s.calls.Add(1)
	return s.Store.Prune(ctx, consumer, limit)
}

func TestPruningRestsAcrossRestarts(t *testing.T) {
	inLab(t, "a rest of ten minutes", func(l *lab) error {
		const retention = 5 * time.Hour
		store := &countedPruning{Store: l.store}
		consumer, err := yekbar.NewConsumer("inventory", store, applyAll, yekbar.Config{Retention: retention})
		for i := 0; i < 310 && err == nil; i++ {
			sleep(time.Minute)
			_, err = l.store.Watermark(l.t.Context(), "inventory", retention)
		}

		for i := 0; i < 12 && err == nil; i++ {
			_, stop := startWorker(l.t, l.broker.Source(topic), consumer, worker.Config{})
			runFor(5 * time.Minute)
			err = stop()
		}
		if n := store.calls.Load(); err == nil && (n < 5 || n > 7) {
			err = fmt.Errorf("the workers made %d passes in an hour, want about 6", n)
		}
		return err
	})
}
