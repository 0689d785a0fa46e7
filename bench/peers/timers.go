package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar/store/pgxstore"
)

// A timerReport has the results of --timers.
type timerReport struct {
	Server   string       `json:"server"`
	Versions string       `json:"versions"`
	Durable  bool         `json:"durable"`
	Rounds   int          `json:"rounds"`
	Clients  int          `json:"clients"`
	Sizes    []timerTrial `json:"sizes"`
}

// A timerTrial has the results for one number of waiting timers.
type timerTrial struct {
	Waiting int                  `json:"waiting"`
	Moves   map[string][]float64 `json:"moves"`   // a second, for each mover and round
	Late    []float64            `json:"late_ms"` // for each timer of the steady parts
	Bursts  []float64            `json:"bursts"`  // firings a second, for each round
}

// raceTimers measures timers, for each number of waiting ones.
func raceTimers(ctx context.Context, s servers, o options, log io.Writer) (*timerReport, error) {
	report := &timerReport{Versions: versions(), Rounds: o.rounds, Clients: o.clients[0]}
	var err error
	if report.Server, report.Durable, err = about(ctx, s); err != nil {
		return nil, err
	}

	for _, waiting := range o.timers {
		trial := timerTrial{Waiting: waiting, Moves: map[string][]float64{}}
		if err := trial.run(ctx, s, o, log); err != nil {
			return nil, fmt.Errorf("with %d timers: %w", waiting, err)
		}
		report.Sizes = append(report.Sizes, trial)
	}
	return report, nil
}

func (t *timerTrial) run(ctx context.Context, servers servers, o options, log io.Writer) (err error) {
	s, err := openSite(ctx, servers, contestant{name: "timers", queue: natsAndParked}, ackWait)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close(context.WithoutCancel(ctx))) }()

	pool, err := openPool(ctx, s.postgres, o.clients[0])
	if err != nil {
		return err
	}
	defer pool.Close()

	_, _ = fmt.Fprintf(log, "%d timers: filling the tables\n", t.Waiting) // a failed write can't be reported
	movers, err := fillTables(ctx, pool, t.Waiting)
	if err != nil {
		return err
	}

	_, _ = fmt.Fprintf(log, "%d timers: moving\n", t.Waiting)
	if err := t.moveInTurns(ctx, pool, movers, o); err != nil {
		return err
	}

	_, _ = fmt.Fprintf(log, "%d timers: firing\n", t.Waiting)
	return t.fire(ctx, s, pool, o)
}

// openPool returns the pool that all movers use.
func openPool(ctx context.Context, url string, connections int) (*pgxpool.Pool, error) {
	separator := "?"
	if strings.Contains(url, "?") {
		separator = "&"
	}
	return pgxstore.Open(ctx, url+separator+"pool_max_conns="+strconv.Itoa(connections))
}

func parseTimers(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < 1000 {
		return 0, fmt.Errorf("--timers: %q is not a number of at least 1000", text)
	}
	return n, nil
}

func (r *timerReport) markdown(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s; %s. %d connections, %d rounds, medians and ranges", r.Server, r.Versions, r.Clients, r.Rounds)
	if !r.Durable {
		b.WriteString(notDurable)
	}
	b.WriteString("\n\n")

	row := func(name string, cell func(timerTrial) string) {
		fmt.Fprintf(&b, "| %s |", name)
		for _, t := range r.Sizes {
			fmt.Fprintf(&b, " %s |", cell(t))
		}
		b.WriteString("\n")
	}
	row("waiting timers", func(t timerTrial) string { return grouped(float64(t.Waiting)) })
	fmt.Fprintf(&b, "|---|%s\n", strings.Repeat("--:|", len(r.Sizes)))

	for _, name := range []string{bySet, byCancel, byDelete, byUpdate} {
		row("moves a second: "+name, func(t timerTrial) string { return spread(t.Moves[name], grouped) })
	}
	for _, name := range []string{byCancel, byDelete, byUpdate} {
		row("Yekbar's ratio to "+name, func(t timerTrial) string { return spread(t.ratios(name), twoDecimals) })
	}
	row("seconds late: median, maximum", func(t timerTrial) string {
		return twoDecimals(median(t.Late)/1000) + ", " + twoDecimals(slices.Max(t.Late)/1000)
	})
	row("firings a second in a burst", func(t timerTrial) string { return spread(t.Bursts, grouped) })

	_, err := io.WriteString(w, b.String())
	return err
}

// ratios compares round by round, so that a slow minute of the machine affects both movers.
func (t *timerTrial) ratios(other string) (ratios []float64) {
	for round, rate := range t.Moves[bySet] {
		ratios = append(ratios, rate/t.Moves[other][round])
	}
	return ratios
}

// spread returns the median and the range.
func spread(xs []float64, format func(float64) string) string {
	return fmt.Sprintf("%s (%s–%s)", format(median(xs)), format(slices.Min(xs)), format(slices.Max(xs)))
}

func twoDecimals(x float64) string { return fmt.Sprintf("%.2f", x) }

// grouped returns a whole number with commas, such as 10,000.
func grouped(x float64) string {
	text := fmt.Sprintf("%.0f", x)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
