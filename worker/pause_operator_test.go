package worker_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func TestPausedByAnOperator(t *testing.T) {
	prove(t, []guarantee{
		{"a paused consumer fetches nothing", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			p := l.start(applyAll, yekbar.Config{}, worker.Config{})
			runFor(time.Second)
			by := yekbar.Actor{Name: "ada", Reason: "migration"}
			if !twin {
				if err := l.store.SetPaused(t.Context(), "inventory", true, by); err != nil {
					return err
				}
			}
			runFor(5 * time.Second)
			ms := messages(100)
			publish(t, l.broker, ms...)
			runFor(time.Hour)
			during, health := l.broker.Counts(topic), p.w.Health()
			if err := l.store.SetPaused(t.Context(), "inventory", false, by); err != nil {
				return err
			}
			runFor(5 * time.Second)
			if err := errors.Join(p.stop(), l.appliedOnce(ids(ms)...)); err != nil {
				return err
			}
			if during.Deliveries != 0 || health != nil {
				return fmt.Errorf("during the pause, the broker's counts were %+v and Health returned %v", during, health) //nolint:errorlint // the errors are shown, not wrapped
			}
			return nil
		}},
		{"messages that were fetched before a pause wait in the worker, which extends their leases", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			ms := messages(10)
			publish(t, l.broker, ms...)
			p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				sleep(3 * time.Second)
				return apply(tx, m)
			}, yekbar.Config{}, worker.Config{Concurrency: 1, Prefetch: 10})
			runFor(time.Second)
			by := yekbar.Actor{Name: "ada", Reason: "migration"}
			if !twin {
				if err := l.store.SetPaused(t.Context(), "inventory", true, by); err != nil {
					return err
				}
			}
			runFor(time.Hour)
			during := l.broker.Counts(topic)
			if err := l.store.SetPaused(t.Context(), "inventory", false, by); err != nil {
				return err
			}
			runFor(time.Hour)
			if err := errors.Join(p.stop(), l.appliedOnce(ids(ms)...)); err != nil {
				return err
			}
			if after := l.broker.Counts(topic); during.Acked != 1 || after.Deliveries != 10 {
				return fmt.Errorf("the broker's counts were %+v during the pause and %+v after it", during, after)
			}
			return nil
		}},
	})
}

// A cutPauseStore loses its connection when it is first asked for a pause.
type cutPauseStore struct {
	*memtest.Store
	asked atomic.Bool
}

func (s *cutPauseStore) Paused(ctx context.Context, consumer string) (yekbar.Actor, bool, error) {
	if !s.asked.Swap(true) {
		return yekbar.Actor{}, false, yekbar.ErrUnavailable
	}
	return s.Store.Paused(ctx, consumer)
}

func TestAPauseHoldsAfterALostConnectionAtTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &cutPauseStore{Store: memtest.New()}
		consumer, err := yekbar.NewConsumer("inventory", store, applyAll, yekbar.Config{})
		if err := errors.Join(err, store.SetPaused(t.Context(), "inventory", true, operator)); err != nil {
			t.Fatal(err)
		}
		w, stop := startWorker(t, newBroker(t, messages(1)...).Source(topic), consumer, worker.Config{})
		runFor(time.Minute)
		if s, err := w.Stats(), stop(); s.Received != 0 || s.Pauses != 1 || err != nil {
			t.Errorf("%d messages, %d pauses and the error %v; want only a pause", s.Received, s.Pauses, err)
		}
	})
}
