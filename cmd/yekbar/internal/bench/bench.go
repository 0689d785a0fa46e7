package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/store/schema"
)

// Config says what to measure.
type Config struct {
	Styles  []string      // names that the function Styles returns; empty: all
	Clients []int         // messages handled at the same time; each number is measured
	Rounds  int           // how often each style is measured
	Time    time.Duration // how long a style is measured in one round
	Load    Load
	Claims  int       // PostgreSQL: also measure with so many claims in the table; 0: don't
	Log     io.Writer // gets a line after each measurement
}

// Validate reports all problems at once.
func (c Config) Validate(at *database.Database) error {
	d := at.Dialect
	errs := []error{c.Load.validate()}
	for _, s := range c.Styles {
		if _, ok := styles[d][s]; !ok {
			errs = append(errs, fmt.Errorf("no style %q; the styles are %q", s, Styles(d)))
		}
	}
	if len(c.Clients) == 0 || slices.Min(c.Clients) < 1 || slices.Max(c.Clients) > 1000 {
		errs = append(errs, fmt.Errorf("--clients is %v: use 1 to 1000", c.Clients))
	}
	if c.Claims < 0 || (c.Claims > 0 && d != schema.PostgreSQL) {
		errs = append(errs, fmt.Errorf("--claims is %d: use 0 or more; it requires PostgreSQL", c.Claims))
	}
	if c.Rounds < 1 {
		errs = append(errs, fmt.Errorf("--rounds is %d: use 1 or more", c.Rounds))
	}
	if c.Time < 100*time.Millisecond {
		errs = append(errs, fmt.Errorf("--time is %v: use 100ms or more", c.Time))
	}
	return errors.Join(errs...)
}

// A Report has the results.
type Report struct {
	Server  string  `json:"server"`
	Durable bool    `json:"durable"` // by the server's settings, a commit survives a power cut
	Load    Load    `json:"load"`
	Size    *Size   `json:"size,omitempty"` // with Config.Claims
	Rounds  int     `json:"rounds"`
	Seconds float64 `json:"seconds"` // of a style in a round
	Cells   []Cell  `json:"cells"`
}

// A Cell has the result of one style with one number of clients, over all rounds.
type Cell struct {
	Style   string  `json:"style"`
	Clients int     `json:"clients"`
	Rate    float64 `json:"rate"`   // messages per second, median of the rounds
	Low     float64 `json:"low"`    // rate of the slowest round
	High    float64 `json:"high"`   // rate of the fastest round
	Ratio   float64 `json:"ratio"`  // of the rate to the reference's, median of the rounds; 0: no reference
	P50     float64 `json:"p50_ms"` // latency of a message, or of its batch, over all rounds; 0: not measured
	P99     float64 `json:"p99_ms"`
	Allocs  float64 `json:"allocs"` // allocations per message
}

// A round has the result of one style in one round.
type round struct {
	rate      float64
	latencies []time.Duration
	allocs    float64
}

// Run measures the styles. It drops its tables before and after.
func Run(ctx context.Context, at *database.Database, c Config) (report *Report, err error) {
	if err := c.Validate(at); err != nil {
		return nil, err
	}
	w, err := open(ctx, at, names, c.Load)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.close(ctx)) }()
	report = &Report{Load: c.Load, Rounds: c.Rounds, Seconds: c.Time.Seconds()}
	if report.Server, report.Durable, err = w.server(ctx); err != nil {
		return nil, err
	}
	var full *workload
	if c.Claims > 0 {
		if full, report.Size, err = fill(ctx, at, c); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, full.close(ctx)) }()
	}
	for _, clients := range c.Clients {
		all, err := w.contestants(ctx, c, clients)
		if err != nil {
			return nil, err
		}
		if full != nil {
			for _, name := range c.styles(w.dialect) {
				all = append(all, full.contestant(name, fmt.Sprintf("%s, %d claims", name, c.Claims), clients, c.Time))
			}
		}
		cells, err := measure(ctx, c, clients, all)
		if err != nil {
			return nil, err
		}
		report.Cells = append(report.Cells, cells...)
	}
	return report, nil
}

// A contestant is a style or a reference that is measured in each round.
type contestant struct {
	name  string
	reset func(context.Context) error // called before each run
	run   func(context.Context) (round, error)
}

// contestants returns the reference first, and then the styles.
func (w *workload) contestants(ctx context.Context, c Config, clients int) (all []contestant, err error) {
	if w.dialect == schema.PostgreSQL {
		if all, err = w.pgbench(ctx, clients, c); err != nil {
			return nil, err
		}
	}
	names := c.styles(w.dialect)
	if w.dialect != schema.PostgreSQL {
		names = append([]string{minimal}, slices.DeleteFunc(slices.Clone(names), func(s string) bool { return s == minimal })...)
	}
	for _, name := range names {
		all = append(all, w.contestant(name, name, clients, c.Time))
	}
	return all, nil
}

func (c Config) styles(d schema.Dialect) []string {
	if len(c.Styles) == 0 {
		return Styles(d)
	}
	return c.Styles
}

func (w *workload) contestant(style, name string, clients int, d time.Duration) contestant {
	return contestant{name, w.reset, func(ctx context.Context) (round, error) {
		return w.run(ctx, styles[w.dialect][style], clients, d)
	}}
}

// warmUp is how long a style runs before it is measured, to open its
// connections and to fill its statement caches.
const warmUp = 200 * time.Millisecond

// run measures a style with its own connections. Then it checks that each
// message took effect once.
func (w *workload) run(ctx context.Context, s style, n int, d time.Duration) (r round, err error) {
	do, closeStyle, err := s.open(ctx, w, n)
	if closeStyle != nil {
		defer func() { err = errors.Join(err, closeStyle()) }()
	}
	if err != nil {
		return round{}, err
	}
	before, err := w.taken(ctx)
	if err != nil {
		return round{}, err
	}
	load := w.load
	if s.plain {
		load = Load{Lines: load.Lines, Hot: load.Hot}
	}
	cs := newClients(n, s.batch, load, do)
	if _, err := cs.run(ctx, warmUp); err != nil {
		return round{}, err
	}
	if r, err = cs.run(ctx, d); err != nil {
		return round{}, err
	}
	after, err := w.taken(ctx)
	if want := cs.taken(); err == nil && after-before != want {
		err = fmt.Errorf("the messages changed %d units instead of %d", after-before, want)
	}
	return r, err
}

// measure runs all contestants in each round.
func measure(ctx context.Context, c Config, clients int, all []contestant) ([]Cell, error) {
	rounds := make([][]round, len(all))
	for n := range c.Rounds {
		for i := range all {
			// Each round begins with another contestant.
			at := (i + n) % len(all)
			if err := all[at].reset(ctx); err != nil {
				return nil, err
			}
			r, err := all[at].run(ctx)
			if err != nil {
				return nil, fmt.Errorf("%s, %d clients: %w", all[at].name, clients, err)
			}
			rounds[at] = append(rounds[at], r)
			if _, err := fmt.Fprintf(c.Log, "round %d of %d, %d clients: %s %.0f/s\n", n+1, c.Rounds, clients, all[at].name, r.rate); err != nil {
				return nil, err
			}
		}
	}
	compare := all[0].name == Reference || all[0].name == minimal
	cells := make([]Cell, len(all))
	for i, a := range all {
		cells[i] = summarise(rounds[i], rounds[0], compare)
		cells[i].Style = a.name
		cells[i].Clients = clients
	}
	return cells, nil
}

// summarise computes the ratio to the reference for each round, so that a slow
// moment of the machine affects both.
func summarise(rs, reference []round, compare bool) Cell {
	var (
		cell      Cell
		rates     = make([]float64, len(rs))
		ratios    = make([]float64, len(rs))
		allocs    = make([]float64, len(rs))
		latencies []time.Duration
	)
	for i, r := range rs {
		rates[i], ratios[i], allocs[i] = r.rate, r.rate/reference[i].rate, r.allocs
		latencies = append(latencies, r.latencies...)
	}
	cell.Rate, cell.Low, cell.High = median(rates), slices.Min(rates), slices.Max(rates)
	cell.Allocs = median(allocs)
	if compare {
		cell.Ratio = median(ratios)
	}
	all := round{latencies: latencies}
	cell.P50, cell.P99 = all.percentile(50), all.percentile(99)
	return cell
}

// percentile returns a percentile of the latencies in milliseconds.
func (r round) percentile(p int) float64 {
	n := len(r.latencies)
	if n == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(r.latencies))
	return sorted[min(n-1, n*p/100)].Seconds() * 1000
}

func median(xs []float64) float64 {
	xs = slices.Sorted(slices.Values(xs))
	n := len(xs)
	if n%2 == 1 {
		return xs[n/2]
	}
	return (xs[n/2-1] + xs[n/2]) / 2
}
