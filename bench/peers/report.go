package main

import (
	"context"
	"fmt"
	"io"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

const notDurable = "; **fsync or synchronous_commit is off: these rates are not those of durable commits**"

// A raceReport has a line for each contestant and heat.
type raceReport struct {
	Server   string `json:"server"`
	Versions string `json:"versions"` // of Go and the compared libraries
	Durable  bool   `json:"durable"`  // fsync and synchronous_commit are on
	Rounds   int    `json:"rounds"`   // of joined reports: the fewest
	Lines    []line `json:"lines"`
}

// A line has the medians of the rounds.
type line struct {
	Name        string  `json:"name"`
	Workload    string  `json:"workload"`
	Latency     float64 `json:"latency_ms"` // added to each round trip to PostgreSQL
	Clients     int     `json:"clients"`
	Rate        float64 `json:"rate"`         // orders a second
	Low         float64 `json:"low"`          // rate of the slowest round
	High        float64 `json:"high"`         // rate of the fastest round
	Ratio       float64 `json:"ratio"`        // to the reference; 0: it did not run
	LowRatio    float64 `json:"low_ratio"`    // the lowest ratio of a round
	HighRatio   float64 `json:"high_ratio"`   // the highest
	ToUnbatched float64 `json:"yekbar_ratio"` // to the contestant yekbar; 0: it did not run
	ToToday     float64 `json:"today_ratio"`  // of an earlier commit's contestant, to today's; otherwise 1
	RoundTrips  float64 `json:"round_trips"`  // to PostgreSQL, for a message of the backlog
	// Cost is the processor time, user and system, that the contestant's own
	// process takes for a message of the backlog. Other work on the machine
	// changes it less than it changes the rate. 0: not known.
	Cost      float64 `json:"processor_us"`
	CostRatio float64 `json:"processor_ratio"` // to the reference; 0: not known
	Load      float64 `json:"load"`            // orders a second while P50 and P99 were taken
	P50       float64 `json:"p50_ms"`
	P99       float64 `json:"p99_ms"`
	Memory    float64 `json:"memory_mb"`
}

// task describes the line's workload and number of clients.
func (l line) task() string {
	w, _ := findWorkload(l.Workload) // an unknown one has no description
	return fmt.Sprintf("%s: %s; %d connections", l.Workload, w.about, l.Clients)
}

// distance describes the line's latency.
func (l line) distance() string {
	if l.Latency == 0 {
		return "loopback"
	}
	return fmt.Sprintf("database %g ms away", l.Latency)
}

// summarise returns a contestant's line. all has the turns of each contestant.
func summarise(name string, h heat, all map[string][]turn) line {
	of := func(field func(turn) float64) (values []float64) {
		for _, t := range all[name] {
			values = append(values, field(t))
		}
		return values
	}
	// paired compares round by round, so that a slow minute of the machine affects both.
	paired := func(other string, field func(turn) float64) []float64 {
		ratios := make([]float64, len(all[name])) // 0: not known
		for i, t := range all[other] {
			if field(t) > 0 {
				ratios[i] = field(all[name][i]) / field(t)
			}
		}
		return ratios
	}
	rate, cost := func(t turn) float64 { return t.rate }, func(t turn) float64 { return t.cost }
	rates, ratios := of(rate), paired(reference, rate)
	today, _, _ := strings.Cut(name, atCommit)
	return line{
		Name: name, Workload: h.workload.name, Latency: milliseconds(h.latency), Clients: h.clients,
		Rate: median(rates), Low: slices.Min(rates), High: slices.Max(rates),
		Ratio: median(ratios), LowRatio: slices.Min(ratios), HighRatio: slices.Max(ratios),
		ToUnbatched: median(paired(unbatched, rate)),
		ToToday:     median(paired(today, rate)),
		RoundTrips:  median(of(func(t turn) float64 { return t.trips })),
		Cost:        median(of(cost)),
		CostRatio:   median(paired(reference, cost)),
		Load:        median(of(func(t turn) float64 { return t.load })),
		P50:         median(of(func(t turn) float64 { return milliseconds(t.P50) })),
		P99:         median(of(func(t turn) float64 { return milliseconds(t.P99) })),
		Memory:      median(of(func(t turn) float64 { return float64(t.Memory) / 1e6 })),
	}
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

func median(xs []float64) float64 {
	xs = slices.Sorted(slices.Values(xs))
	n := len(xs)
	return (xs[(n-1)/2] + xs[n/2]) / 2
}

func (r *raceReport) markdown(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s; %s. %d rounds, medians", r.Server, r.Versions, r.Rounds)
	if !r.Durable {
		b.WriteString(notDurable)
	}
	b.WriteString("\n")
	for _, lines := range groupBy(r.Lines, func(l line) any { return l.task() + l.distance() }) {
		fmt.Fprintf(&b, "\n%s; %s\n\n", lines[0].task(), lines[0].distance())
		head := "| | messages/s | slowest–fastest round | ratio | lowest–highest | ratio to yekbar | round trips | processor µs/message | ratio | memory MB |"
		steady := lines[0].Load > 0
		if steady {
			head += " then at/s | p50 ms | p99 ms |"
		}
		fmt.Fprintf(&b, "%s\n|---|%s\n", head, strings.Repeat("--:|", strings.Count(head, "|")-2))
		for _, l := range lines {
			fmt.Fprintf(&b, "| %s | %.0f | %.0f–%.0f | %s | %s%s | %s | %.2f | %s | %s | %s |", l.Name, l.Rate, l.Low, l.High,
				known("%.2f", l.Ratio), known("%.2f–", l.LowRatio), strings.TrimPrefix(known("%.2f", l.HighRatio), "–"), known("%.2f", l.ToUnbatched),
				l.RoundTrips, known("%.1f", l.Cost), known("%.2f", l.CostRatio), known("%.0f", l.Memory))
			if steady {
				fmt.Fprintf(&b, " %.0f | %s | %s |", l.Load, known("%.1f", l.P50), known("%.1f", l.P99))
			}
			b.WriteString("\n")
		}
		for _, l := range lines {
			if name, commit, earlier := strings.Cut(l.Name, atCommit); earlier && l.ToToday > 0 {
				fmt.Fprintf(&b, "\n%s has %.2f of its rate at %s.\n", name, 1/l.ToToday, commit)
			}
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func known(format string, x float64) string {
	if x == 0 {
		return "–"
	}
	return fmt.Sprintf(format, x)
}

// A killReport has the counts of each contestant.
type killReport struct {
	Kills   int    `json:"kills"`
	Orders  int    `json:"orders"`
	Clients int    `json:"clients"`
	Tolls   []toll `json:"tolls"`
}

// ratio compares a contestant's time with the reference's. It is 0 if that did not run.
func (r *killReport) ratio(t toll) float64 {
	i := slices.IndexFunc(r.Tolls, func(other toll) bool { return other.Name == reference })
	if i < 0 {
		return 0
	}
	return t.Seconds / r.Tolls[i].Seconds
}

func (r *killReport) markdown(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s. %d orders, every tenth published twice, one in a hundred failing once; %d times SIGKILL, %d orders at once\n\n", versions(), r.Orders, r.Kills, r.Clients)
	b.WriteString("| | lost | doubled | unfinished | seconds after the last kill | ratio to hand-written |\n|---|--:|--:|--:|--:|--:|\n")
	for _, t := range r.Tolls {
		fmt.Fprintf(&b, "| %s | %d | %d | %d | %.1f | %s |\n", t.Name, t.Lost, t.Doubled, t.Unfinished, t.Seconds, known("%.2f", r.ratio(t)))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// versions returns the versions of Go and of the compared libraries in this program.
func versions() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "versions unknown"
	}
	all := []string{info.GoVersion}
	for _, m := range info.Deps {
		for _, peer := range []string{"pgx/", "nats.go", "ThreeDotsLabs/", "riverqueue/river"} {
			if at := strings.Index(m.Path, peer); at >= 0 && !strings.Contains(m.Path, "river/river") {
				all = append(all, m.Path[strings.Index(m.Path, "/")+1:]+" "+m.Version)
			}
		}
	}
	return strings.Join(all, ", ")
}

func about(ctx context.Context, s servers) (version string, durable bool, err error) {
	c, err := pgx.Connect(ctx, s.postgres)
	if err != nil {
		return "", false, err
	}
	defer c.Close(ctx)
	err = c.QueryRow(ctx, `SELECT 'PostgreSQL ' || current_setting('server_version'),
		current_setting('fsync') = 'on' AND current_setting('synchronous_commit') <> 'off'`).Scan(&version, &durable)
	return version, durable, err
}
