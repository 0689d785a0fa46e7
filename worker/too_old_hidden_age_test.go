package worker_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A redatedSource changes what its deliveries tell of their age.
type redatedSource struct {
	broker.Source
	change func(broker.Delivery) broker.Delivery
}

func (s redatedSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := s.Source.Receive(ctx, limit)
	for i, d := range ds {
		ds[i] = s.change(d)
	}
	return ds, err
}

type datedDelivery struct{ broker.Delivery }

func (datedDelivery) ProducedAt() time.Time { return time.Now().Add(-2 * time.Hour) }

func TestAReplayThatHidesItsAge(t *testing.T) {
	testrun.Large(t)
	stamped := func(d broker.Delivery) broker.Delivery { return d }
	ageless := func(d broker.Delivery) broker.Delivery { return struct{ broker.Delivery }{d} }
	dated := func(d broker.Delivery) broker.Delivery { return datedDelivery{d} }
	for name, c := range map[string]struct {
		delivery       func(broker.Delivery) broker.Delivery
		age, retention time.Duration
		allow          string
		warns          bool
	}{
		"an old event":                 {ageless, 2 * time.Hour, time.Hour, "", true},
		"an old record":                {dated, 0, time.Hour, "", true},
		"a young event":                {ageless, 50 * time.Minute, time.Hour, "", false},
		"the broker knows it is new":   {stamped, 2 * time.Hour, time.Hour, "", false},
		"a new consumer reads history": {ageless, 100 * time.Hour, 24 * time.Hour, "", false},
		"a clock that was never set":   {ageless, 30 * 365 * 24 * time.Hour, time.Hour, "", false},
		"allowed":                      {ageless, 2 * time.Hour, time.Hour, "imports", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			runFor(1000 * time.Hour) // virtual time begins with the year 2000
			b := newBroker(t)
			consumer, err := yekbar.NewConsumer("inventory", memstore.New(), applyAll, yekbar.Config{Retention: c.retention})
			if err != nil {
				t.Fatal(err)
			}
			w, stop := startWorker(t, redatedSource{b.Source(topic), c.delivery}, consumer, worker.Config{AllowShortRetention: c.allow})
			runFor(3 * time.Hour)
			publish(t, b, &yekbar.Message{ID: "m", Time: time.Now().Add(-c.age)})
			runFor(time.Second)
			warnings := fmt.Sprint(w.Warnings())
			if err := stop(); err != nil || w.Stats().Applied != 1 || strings.Contains(warnings, "copy of an old message") != c.warns {
				t.Errorf("%s: %d applied, with the warnings %s and the error %v", name, w.Stats().Applied, warnings, err)
			}
		})
	}
}
