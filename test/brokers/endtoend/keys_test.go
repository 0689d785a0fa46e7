package endtoend

import (
	"context"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/worker"
)

// BenchmarkKeys measures the cost of order by key when a few keys have most of the
// messages. It uses NATS.
func BenchmarkKeys(b *testing.B) {
	of := newBench(b, func(t target) bool { return t.name == "nats" })
	if len(of.targets) == 0 {
		b.Fatal(of.missing)
	}
	rates := map[string][]float64{}
	for round := range *rounds {
		for _, batch := range []int{1, 100} {
			for _, order := range []worker.Order{worker.Unordered, worker.ByKey} {
				name := map[int]string{1: "", 100: "batches-"}[batch] + map[worker.Order]string{worker.Unordered: "unordered", worker.ByKey: "by-key"}[order]
				take := func(ctx context.Context, d *database, s broker.Source, n int) (time.Duration, error) {
					return takeWorker(ctx, d, s, n, worker.Config{Batch: batch, Order: order, SingleProcess: true})
				}
				t := of.targets[0]
				rate, err := t.measure(b.Context(), of.database, of.urls[t.server], way{name, take}, max(1, int(float64(t.messages)**scale)), skewed())
				if err != nil {
					b.Fatalf("%s: %v", name, err)
				}
				progress(round, t.name, name, rate)
				rates[name] = append(rates[name], rate)
			}
		}
	}
	for name, rs := range rates {
		b.ReportMetric(median(rs), name+"/s")
	}
}
