package worker_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func TestByKeyWithoutKeysIsWarnedOf(t *testing.T) {
	keyed := keyMessages("a", 1)
	for name, c := range map[string]struct {
		ms            []*yekbar.Message
		order         worker.Order
		logged, lasts int
	}{
		"no keys":             {messages(50), worker.ByKey, 1, 1},
		"the keys have come":  {slices.Concat(messages(50), keyed), worker.ByKey, 1, 0},
		"the keys have ended": {slices.Concat(keyed, messages(1000)), worker.ByKey, 1, 1},
		"some have a key":     {slices.Concat(messages(5), keyed, messages(100)), worker.ByKey, 0, 0},
		"the default order":   {messages(50), worker.OrderAuto, 0, 0},
		"unordered":           {messages(50), worker.Unordered, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, withKeyAffinity)
			publish(t, l.broker, c.ms...)
			var log strings.Builder
			p := l.start(applyAll, yekbar.Config{}, worker.Config{Order: c.order, Logger: logTo(&log)})
			runFor(time.Minute)
			if n := strings.Count(log.String(), "no ordering key"); n != c.logged || len(p.w.Warnings()) != c.lasts {
				t.Errorf("%s: logged %d times, with the warnings %q; want %d and %d", name, n, p.w.Warnings(), c.logged, c.lasts)
			}
		})
	}
}

func TestTheWorkerShowsTheMistakesOfItsHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		l.changeDatabase = func(d *database) { d.lasting = "a-5" }
		publish(t, l.broker, keyMessages("a", 9)...)
		p := l.start(func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error {
			sleep(time.Millisecond) // the next batch fills
			if m.ID == "a-1" {
				return yekbar.ErrIgnored
			}
			return nil
		}, yekbar.Config{
			Entity: func(*yekbar.Message) (yekbar.Entity, error) { return yekbar.Entity{Name: "e"}, nil },
			Logger: logTo(new(strings.Builder)),
		}, worker.Config{Batch: 10, Concurrency: 1})
		runFor(time.Minute)
		for _, want := range []string{"own transaction", "same version"} {
			if !slices.ContainsFunc(p.w.Warnings(), func(w yekbar.Warning) bool { return strings.Contains(w.Text, want) }) {
				t.Errorf("no warning has %q: %q", want, p.w.Warnings())
			}
		}
		if s := p.w.Stats(); s.Applied != 9 || s.Ignored != 1 || s.Ties != 7 {
			t.Errorf("got %+v, want 9 applied, 1 ignored and 7 ties", s)
		}
	})
}

// An orderedSource notes whether its worker needs an order.
type orderedSource struct {
	broker.Source
	needed bool
}

func (s *orderedSource) NeedOrder(needed bool)                  { s.needed = needed }
func (*orderedSource) OrderRisks(context.Context) []broker.Risk { return nil }

func (*orderedSource) Capabilities() broker.Capabilities {
	return broker.Capabilities{KeyAffinity: true, Order: broker.Total}
}

func TestTheSourceLearnsWhetherOrderIsNeeded(t *testing.T) {
	handler := func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }
	consumer, err := yekbar.NewConsumer("stock", memtest.New(), handler, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}

	for order, want := range map[worker.Order]bool{worker.Unordered: false, worker.ByKey: true, worker.Strict: true} {
		source := &orderedSource{needed: !want}
		if _, err := worker.New(source, consumer, worker.Config{Order: order, SingleProcess: true}); err != nil {
			t.Fatal(err)
		}
		if source.needed != want {
			t.Errorf("with %v, the order is needed: %v", order, source.needed)
		}
	}
}
