package worker_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// TestStatsOfHeldMessages checks that Stats counts parked and dead messages by
// reason. It has every reason from the first call on, so that a metrics system gets
// a constant number of series.
func TestStatsOfHeldMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			switch m.ID {
			case "m-1":
				return yekbar.Permanent(errors.New("no such article"))
			case "m-2":
				return yekbar.RetryAfter(errors.New("closed on Sundays"), time.Hour)
			}
			return apply(tx, m)
		}, yekbar.Config{}, worker.Config{})
		synctest.Wait()
		before := p.w.Stats()
		publish(t, l.broker, messages(3)...)
		runFor(time.Minute)
		after := p.w.Stats()
		series := func(s worker.Stats) []string { return slices.Sorted(maps.Keys(s.Reasons)) }
		if !slices.Equal(series(before), series(after)) || len(series(after)) == 0 {
			t.Errorf("the reasons were %v at first and are %v later, want the same ones", series(before), series(after))
		}
		for reason, n := range after.Reasons {
			want := int64(0)
			if reason == yekbar.ReasonPermanent || reason == yekbar.ReasonDelayed {
				want = 1
			}
			if n != want {
				t.Errorf("%d messages are held with the reason %q, want %d", n, reason, want)
			}
		}
		if age := time.Since(after.OldestParked); age < 50*time.Second || age > 70*time.Second {
			t.Errorf("OldestParked is %v, %v ago, want about a minute", after.OldestParked, age)
		}
		if after.Applied != 1 || after.SetAside != 1 || after.Parked != 1 || !before.OldestParked.IsZero() {
			t.Errorf("the worker's stats were %+v before the messages and are %+v after them", before, after)
		}
		if err := p.stop(); err != nil {
			t.Error(err)
		}
	})
}

// An agelessDelivery doesn't tell when the broker received it.
type agelessDelivery struct{ broker.Delivery }

// An agelessSource tells the age of only those messages that have a payload.
type agelessSource struct{ broker.Source }

func (agelessSource) Unwrap() any { return nil }

func (s agelessSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := s.Source.Receive(ctx, limit)
	for i, d := range ds {
		if m, _ := d.Message(); len(m.Payload) == 0 {
			ds[i] = agelessDelivery{d}
		}
	}
	return ds, err
}

func TestAnUnknownLagIsNotZero(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		store := memtest.New()
		consumer := must.Get(yekbar.NewConsumer("inventory", store, doNothing, yekbar.Config{}))
		w, stop := startWorker(t, agelessSource{b.Source(topic)}, consumer, worker.Config{})
		defer func() { must.Succeed(t, stop()) }()

		wantLag := func(when string, want bool) {
			t.Helper()
			runFor(time.Minute)
			stored := must.Get(store.LastMinutes(t.Context(), time.Minute, time.Time{}))[0]
			if got := w.Stats().HasLag; got != want || stored.HasLag != want {
				t.Errorf("%s: HasLag is %v in Stats and %v in the database, want %v", when, got, stored.HasLag, want)
			}
		}
		wantLag("before the first message", false)
		publish(t, b, &yekbar.Message{ID: "m-1", Payload: []byte("dated")})
		wantLag("after a message with an age", true)
		publish(t, b, &yekbar.Message{ID: "m-2"})
		wantLag("after a message without an age", false)
	})
}

func TestTheLagIncludesMessagesThatWereParkedBeforeTheyRan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memtest.New()
		consumer := must.Get(yekbar.NewConsumer("inventory", store, untilCancelled, yekbar.Config{Timeout: time.Minute}))
		must.Get(store.Hold(t.Context(), &yekbar.HeldMessage{
			Consumer: "inventory", MessageID: "m-1", Message: yekbar.Message{ID: "m-1"},
			State: yekbar.StateParked, Reason: yekbar.ReasonNearLimit,
		}, storage.AnyVersion))
		sleep(time.Hour)

		_, stop := startWorker(t, newBroker(t).Source(topic), consumer, worker.Config{})
		defer func() { must.Succeed(t, stop()) }()
		runFor(20 * time.Second)
		stored := must.Get(store.LastMinutes(t.Context(), time.Minute, time.Time{}))[0]
		if !stored.HasLag || stored.Lag < time.Hour {
			t.Errorf("the lag is %v (known: %v), want an hour", stored.Lag, stored.HasLag)
		}
	})
}
