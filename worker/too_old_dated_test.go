package worker_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/worker"
)

// A redatedSource changes what its deliveries tell of their age.
type redatedSource struct {
	broker.Source
	change func(broker.Delivery) broker.Delivery
}

func (redatedSource) Unwrap() any { return nil }

func (s redatedSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := s.Source.Receive(ctx, limit)
	for i, d := range ds {
		ds[i] = s.change(d)
	}
	return ds, err
}

type datedDelivery struct{ broker.Delivery }

func (datedDelivery) ProducedAt() time.Time { return time.Now().Add(-2 * time.Hour) }

// The ways in which a delivery tells its age, beside Message.Time.
func stamped(d broker.Delivery) broker.Delivery { return d }
func ageless(d broker.Delivery) broker.Delivery { return struct{ broker.Delivery }{d} }
func dated(d broker.Delivery) broker.Delivery   { return datedDelivery{d} }

// leaveTheYear2000 moves the virtual clock on, so that earlier times look like those of a real clock.
func leaveTheYear2000() { sleep(365 * 24 * time.Hour) }

// TestACopyThatItsProducerDates applies a message, and sends it again three hours later.
func TestACopyThatItsProducerDates(t *testing.T) {
	for _, c := range []struct {
		name      string
		delivery  func(broker.Delivery) broker.Delivery
		hasTime   bool
		retention time.Duration
		dead      bool
	}{
		{"the broker gives the copy a new time", stamped, true, time.Hour, true},
		{"the broker tells no time", ageless, true, time.Hour, true},
		{"only the record has the producer's time", dated, false, time.Hour, true},
		{"its claim is kept", stamped, true, 4 * time.Hour, false},
	} {
		inLab(t, c.name, func(l *lab) error {
			leaveTheYear2000()
			consumer := must.Get(yekbar.NewConsumer("inventory", l.store, applyAll, yekbar.Config{Retention: c.retention}))
			_, stop := startWorker(l.t, redatedSource{l.broker.Source(topic), c.delivery}, consumer, worker.Config{NoMinutes: true})

			m := &yekbar.Message{ID: "m"}
			if c.hasTime {
				m.Time = time.Now()
			}
			publish(l.t, l.broker, m)
			runFor(3 * time.Hour)
			publish(l.t, l.broker, m)
			runFor(time.Second)

			var err error
			held := heldMessages(l.t, l.store)
			if isDead := len(held) == 1 && held[0].Reason == yekbar.ReasonBeyond; isDead != c.dead {
				err = fmt.Errorf("the database holds %v", held)
			}
			return errors.Join(err, stop(), l.appliedOnce("m"))
		})
	}
}

func TestOldEventsThatAreApplied(t *testing.T) {
	for _, c := range []struct {
		name           string
		age, retention time.Duration
		allow          string
	}{
		{"an event within the retention", 50 * time.Minute, time.Hour, ""},
		{"a new consumer reads history", 40 * 24 * time.Hour, 0, ""},
		{"a clock that was never set", 30 * 365 * 24 * time.Hour, time.Hour, ""},
		{"a backfill", 2 * time.Hour, time.Hour, "we import last year's orders"},
	} {
		inLab(t, c.name, func(l *lab) error {
			leaveTheYear2000()
			p := l.start(applyAll, yekbar.Config{Retention: c.retention}, worker.Config{AllowShortRetention: c.allow})
			runFor(3 * time.Hour)
			publish(l.t, l.broker, &yekbar.Message{ID: "m", Time: time.Now().Add(-c.age)})
			runFor(time.Second)
			return errors.Join(p.stop(), l.appliedOnce("m"))
		})
	}
}

// countedWatermarks counts the reads of the watermark. In a real database, each is a transaction.
type countedWatermarks struct {
	*memtest.Store
	reads atomic.Int64
}

func (s *countedWatermarks) Watermark(ctx context.Context, consumer string, retention time.Duration) (storage.Window, error) {
	s.reads.Add(1)
	return s.Store.Watermark(ctx, consumer, retention)
}

func TestOldHistorySharesReadsOfTheWatermark(t *testing.T) {
	inLab(t, "a new consumer", func(l *lab) error {
		leaveTheYear2000()
		store := &countedWatermarks{Store: l.store}
		consumer := must.Get(yekbar.NewConsumer("inventory", store, applyAll, yekbar.Config{}))
		_, stop := startWorker(l.t, l.broker.Source(topic), consumer, worker.Config{Concurrency: 1})
		runFor(10 * time.Second)

		history := messages(100)
		for _, m := range history {
			m.Time = time.Now().AddDate(0, 0, -40)
		}
		before := store.reads.Load()
		publish(l.t, l.broker, history...)
		runFor(time.Second)

		var err error
		if reads := store.reads.Load() - before; reads != 1 {
			err = fmt.Errorf("the worker read the watermark %d times, want once", reads)
		}
		return errors.Join(err, stop(), l.appliedOnce(ids(history)...))
	})
}

// keptClaims moves the watermark, but has not yet deleted the claims before it.
type keptClaims struct{ *memtest.Store }

func (keptClaims) Prune(context.Context, string, int) (int, bool, error) { return 0, false, nil }

func TestAnOldCopyWithAnotherPayload(t *testing.T) {
	for name, policy := range map[string]yekbar.ConflictPolicy{"SetAside": yekbar.SetAside, "TreatAsDuplicate": yekbar.TreatAsDuplicate} {
		inLab(t, name, func(l *lab) error {
			config := yekbar.Config{Retention: time.Hour, OnConflict: policy}
			consumer := must.Get(yekbar.NewConsumer("inventory", keptClaims{l.store}, applyAll, config))
			must.Get(consumer.Process(l.t.Context(), &yekbar.Message{ID: "m", Payload: []byte("first try")}))
			publish(l.t, l.broker, &yekbar.Message{ID: "m", Payload: []byte("second try")})
			for range 180 {
				sleep(time.Minute)
				must.Get(l.store.Watermark(l.t.Context(), "inventory", config.Retention))
			}

			w, stop := startWorker(l.t, l.broker.Source(topic), consumer, worker.Config{})
			runFor(time.Second)

			var err error
			held := heldMessages(l.t, l.store)
			isConflict := len(held) == 1 && held[0].Reason == yekbar.ReasonConflict
			isDuplicate := len(held) == 0 && w.Stats().Duplicates == 1
			if policy == yekbar.SetAside && !isConflict || policy == yekbar.TreatAsDuplicate && !isDuplicate {
				err = fmt.Errorf("the database holds %v, after %d duplicates", held, w.Stats().Duplicates)
			}
			return errors.Join(err, stop(), l.appliedOnce("m"))
		})
	}
}
