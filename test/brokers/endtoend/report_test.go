package endtoend

import (
	"slices"
	"testing"
)

// pgbenchName is the name of pgbench's results, in place of a way's.
const pgbenchName = "pgbench"

// results has the messages a second of each round, by "broker/way".
type results map[string][]float64

func (r *results) add(broker, way string, rate float64) {
	if *r == nil {
		*r = results{}
	}
	(*r)[broker+"/"+way] = append((*r)[broker+"/"+way], rate)
}

// report reports each line as a benchmark.
func (r results) report(b *testing.B, targets []target) {
	for _, t := range targets {
		r.line(b, t.name, pgbenchName)
		for _, w := range ways {
			r.line(b, t.name, w.name)
		}
	}
}

func (r results) line(b *testing.B, broker, way string) {
	b.Run(broker+"/"+way, func(b *testing.B) {
		rates := r[broker+"/"+way]
		b.ReportMetric(0, "ns/op") // hides the time of an empty loop
		b.ReportMetric(median(rates), "msg/s")
		b.ReportMetric(slices.Min(rates), "min-msg/s")
		b.ReportMetric(slices.Max(rates), "max-msg/s")
		for _, to := range []string{pgbenchName, ways[0].name} {
			b.ReportMetric(r.ratio(broker, way, to), "of-"+to)
		}
	})
}

// ratio returns the median of the ratios of all rounds.
func (r results) ratio(broker, way, to string) float64 {
	rates, others := r[broker+"/"+way], r[broker+"/"+to]
	ratios := make([]float64, len(rates))
	for i, rate := range rates {
		ratios[i] = rate / others[i]
	}
	return median(ratios)
}

func median(xs []float64) float64 {
	xs = slices.Sorted(slices.Values(xs))
	n := len(xs)
	if n == 0 {
		return 0
	}
	return (xs[(n-1)/2] + xs[n/2]) / 2
}

// A slow round must not change the ratio, because it slows both measurements.
func TestRatio(t *testing.T) {
	var r results
	for _, round := range [][2]float64{{100, 50}, {10, 5}, {100, 80}, {20, 5}} {
		r.add("x", pgbenchName, round[0])
		r.add("x", "worker", round[1])
	}
	if got := r.ratio("x", "worker", pgbenchName); got != 0.5 {
		t.Errorf("the ratio is %v, want that of the median round", got)
	}
	if got := median(r["x/worker"]); got != 27.5 {
		t.Errorf("the median is %v, want the middle value", got)
	}
}
