package keys_test

import (
	"context"
	"flag"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/worker"
)

var (
	manyKeys    = flag.Int("keys", 50_000, "BenchmarkDrain: how many ordering keys the large table has, at most 1,000,000")
	manyBlocked = flag.Int("blocked", 20_000, "BenchmarkDrain: how many blocked messages it gets in front of them")
	timed       = flag.Int("timed", 300, "BenchmarkDrain: how many messages a turn measures")
)

const (
	fewKeys = 1000
	warmUp  = 50 // messages of a turn before the measured ones
)

// BenchmarkDrain compares how fast a worker drains 1,000 ordering keys and many, in turns.
// Run it with -benchtime 3x. In "blocked", half of the blocked messages wait for one dead
// message, and the others for many that are not due. first-s is the longest time that a
// worker took for the first messages, which includes passing the blocked ones.
func BenchmarkDrain(b *testing.B) {
	for _, store := range []string{"pgxstore", "pgx", "mysql", "MySQL", "modernc"} {
		b.Run(store, func(b *testing.B) {
			small, large := newSite(b, store, 20), newSite(b, store, 20)
			large.fill(true, batch{"go", *manyKeys, ownKey, old})
			large.analyze()
			for _, shape := range []string{"free", "blocked"} {
				if half := *manyBlocked / 2; shape == "blocked" {
					large.fill(true, batch{"head", 1, "'h'", dead}, batch{"waits", half, "'h'", oldest},
						batch{"head", half, "CONCAT('h', i)", notDue}, batch{"waits", half, "CONCAT('h', i)", oldest})
					large.analyze()
				}
				for _, kind := range []string{"effects", "parked"} {
					b.Run(shape+"/"+kind, func(b *testing.B) { compare(b, kind, *small, *large, &small.filled) })
				}
			}
		})
	}
}

func compare(b *testing.B, kind string, small, large site, filled *int) {
	small.TB, large.TB = b, b
	var few, many, ratios, firsts []float64
	for b.Loop() {
		small.exec("DELETE FROM {held_messages}")
		small.fill(true, batch{"go", max(fewKeys, 2**timed), "CONCAT('k', i % 1000)", old})
		small.analyze()
		f, _ := small.rate(kind)
		m, first := large.rate(kind)
		few, many, ratios, firsts = append(few, f), append(many, m), append(ratios, m/f), append(firsts, first)
	}
	*filled = small.filled
	median := func(v []float64) float64 { return slices.Sorted(slices.Values(v))[len(v)/2] }
	b.ReportMetric(0, "ns/op") // the time of a round says nothing
	b.ReportMetric(median(few), "few-keys/s")
	b.ReportMetric(median(many), "many-keys/s")
	b.ReportMetric(median(ratios), "ratio")
	b.ReportMetric(slices.Max(firsts), "first-s")
}

// rate runs a worker. It returns its messages a second, and the seconds of its warm-up.
func (s *site) rate(kind string) (rate, first float64) {
	ctx, stop := context.WithTimeout(s.Context(), 5*time.Minute)
	defer stop()
	var handled atomic.Int64
	times := make(chan time.Time, 2)
	count := func() {
		if n := int(handled.Add(1)); n == warmUp || n == warmUp+*timed {
			times <- time.Now()
		}
	}
	w, started := s.newWorker(kind, count), time.Now()
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() {
		defer stop()
		if err := w.Run(ctx); err != nil {
			s.Error(err)
		}
	})
	next := func() (t time.Time) {
		select {
		case t = <-times:
		case <-ctx.Done():
			s.Fatalf("the worker has handled only %d messages; its health: %v", handled.Load(), w.Health())
		}
		return t
	}
	begin := next()
	return float64(*timed) / next().Sub(begin).Seconds(), begin.Sub(started).Seconds()
}

func (s *site) newWorker(kind string, handle func()) (w *worker.Worker) {
	config := worker.Config{Concurrency: 16, Logger: slog.New(slog.DiscardHandler)}
	if kind == "effects" {
		e, err := effect.New(consumer, s.store, func(context.Context, *effect.Call) ([]byte, error) { handle(); return nil, nil }, nil, effect.Config{})
		must.Succeed(s, err)
		w, err = e.Worker(config)
		must.Succeed(s, err)
	} else {
		c, err := yekbar.NewConsumer(consumer, s.store, func(context.Context, any, *yekbar.Message) error { handle(); return nil }, yekbar.Config{})
		must.Succeed(s, err)
		config.Order, config.SingleProcess = worker.ByKey, true
		w, err = worker.New(membroker.New(membroker.Config{Capabilities: membroker.Typical()}).Source("orders"), c, config)
		must.Succeed(s, err)
	}
	s.exec("DELETE FROM {consumers}") // the other kind has another subscription
	return w
}
