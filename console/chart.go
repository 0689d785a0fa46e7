package console

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

// A chart has bands one below the other, which share the axis of time. Distances are pixels.
// Time runs from left to right in every language.
type chart struct {
	Label        string // for screen readers
	Bands        []band
	Ticks, Marks []tick
	Bottom       int

	from  time.Time
	step  time.Duration
	steps int
}

type band struct {
	Top, Height, Bottom, Middle int
	Steps                       int
	Most, Half                  string // the labels of the grid; Half may be ""
	Paths                       []path
}

// A path is drawn in a box that is one unit wide for each step, and one unit high.
type path struct{ Class, D string }

type tick struct {
	X        string // in percent
	Text     string // "": a line without a label
	Wide     bool   // only for wide screens
	TextLeft bool
}

// A series has one value for each step. NaN means that nothing is known, which is not zero.
type series []float64

func (s series) most() (most float64) {
	for _, y := range s {
		if y > most {
			most = y
		}
	}
	return most
}

// line returns the outline of each run of known values. If closed, it returns the area below.
func (s series) line(most float64, closed bool) string {
	var d strings.Builder
	for i, y := range s {
		if math.IsNaN(y) {
			continue
		}
		y = 1 - y/most
		if i == 0 || math.IsNaN(s[i-1]) {
			if closed {
				fmt.Fprintf(&d, "M%d 1V%.3f", i, y)
			} else {
				fmt.Fprintf(&d, "M%d %.3f", i, y)
			}
		}
		fmt.Fprintf(&d, "L%d.5 %.3f", i, y)
		if i == len(s)-1 || math.IsNaN(s[i+1]) {
			fmt.Fprintf(&d, "H%d", i+1)
			if closed {
				d.WriteString("V1z")
			}
		}
	}
	return d.String()
}

// bars returns a bar for each value. The smallest ones are higher than they should be, so
// that they can be seen.
func (s series) bars(most float64) string {
	var d strings.Builder
	for i, y := range s {
		if y > 0 {
			fmt.Fprintf(&d, "M%d.14 1v-%.3fh.72V1z", i, max(y/most, 0.03))
		}
	}
	return d.String()
}

// roundUp returns the next number above n whose half is round, too.
func roundUp(n float64) float64 {
	for unit := 1.0; ; unit *= 10 {
		for _, m := range []float64{2, 4, 6, 8, 10, 12, 16} {
			if m*unit >= n {
				return m * unit
			}
		}
	}
}

func (v *visit) newChart(from time.Time, step time.Duration, steps int) *chart {
	c := &chart{from: from, step: step, steps: steps}
	span, every, layout := step*time.Duration(steps), time.Duration(0), "15:04"
	for _, minutes := range []int{5, 10, 30, 60, 120, 240, 720, 1440, 2 * 1440, 7 * 1440, 28 * 1440, 364 * 1440} {
		every = time.Duration(minutes) * time.Minute
		if span/every <= 6 {
			break
		}
	}
	if every >= 24*time.Hour {
		layout = time.DateOnly
	}
	for at := from.Truncate(every).Add(every); at.Before(from.Add(span)); at = at.Add(every) {
		if x := c.share(at); x > 0.02 && x < 0.98 {
			c.Ticks = append(c.Ticks, tick{X: percent(x), Text: v.digits.Replace(at.UTC().Format(layout)), Wide: len(c.Ticks)%2 == 1})
		}
	}
	return c
}

func (c *chart) share(at time.Time) float64 {
	return float64(at.Sub(c.from)) / float64(c.step) / float64(c.steps)
}

func percent(share float64) string { return fmt.Sprintf("%.1f%%", 100*share) }

func (c *chart) add(height int, most, half string, paths ...path) {
	top := c.Bottom + 24
	c.Bottom = top + height
	c.Bands = append(c.Bands, band{top, height, c.Bottom, top + height/2, c.steps, most, half, paths})
}

// Height includes the labels of the axis of time.
func (c *chart) Height() int { return c.Bottom + 20 }

// mark draws a line at each event. Where labels would overlap, the newest one stays.
func (c *chart) mark(events []operate.Release) {
	events = slices.SortedFunc(slices.Values(events), func(a, b operate.Release) int { return b.At.Compare(a.At) })
	free := 1.0 // a label may end here
	for i, e := range events {
		x := min(c.share(e.At), 1)
		if x < 0 || i == 20 {
			break
		}
		t := tick{X: percent(x), Wide: i > 0, TextLeft: x > 0.3}
		if width := 0.22; t.TextLeft && x <= free {
			t.Text = short(e.Name)
			free = x - width
		} else if x+width <= free {
			t.Text = short(e.Name)
			free = x
		}
		c.Marks = append(c.Marks, t)
	}
}

// leastSteps is how many steps a chart shows of figures that have only just begun.
const leastSteps = 15

// A flow has the figures of some consumers, for each minute. The lag is in seconds.
type flow struct{ applied, duplicates, failed, died, lag series }

// newFlow adds figures up. It leaves out the steps before the first figures of any consumer.
func newFlow(a *operate.Activity, all ...*operate.Series) (f flow, from time.Time) {
	steps := len(a.Outbox.Points)
	first := firstStep(a)
	minutes := a.Step.Minutes()

	for i := first; i < steps; i++ {
		var applied, duplicates, failed, died, lag float64
		var known, hasLag bool
		for _, s := range all {
			p := s.Points[i]
			failed += float64(p.Failed) / minutes
			died += float64(p.Died) / minutes
			lag = max(lag, p.Lag.Seconds())
			hasLag = hasLag || p.HasLag

			// The last step is not over, so its totals would look like a drop. The present rates
			// take their place.
			if i == steps-1 && s.Running > 0 {
				known = true
				applied += s.PerMinute
				duplicates += s.DuplicatesPerMinute
				lag = max(lag, s.Lag.Seconds())
				hasLag = hasLag || s.HasLag
			} else {
				known = known || p.Known
				applied += float64(p.Applied) / minutes
				duplicates += float64(p.Duplicates) / minutes
			}
		}

		if !known {
			applied = math.NaN()
			duplicates = math.NaN()
		}
		if !hasLag {
			lag = math.NaN()
		}
		f.applied = append(f.applied, applied)
		f.duplicates = append(f.duplicates, duplicates)
		f.lag = append(f.lag, lag)

		// The bars of died are drawn over those of failed, and cover their lower part.
		f.failed = append(f.failed, failed+died)
		f.died = append(f.died, died)
	}
	return f, a.From.Add(time.Duration(first) * a.Step)
}

// firstStep returns the first step that has figures of any consumer or of the outbox. It returns
// an earlier one if a chart would otherwise have fewer than leastSteps.
func firstStep(a *operate.Activity) int {
	first := max(0, len(a.Outbox.Points)-leastSteps)
	for _, s := range append(slices.Collect(maps.Values(a.Consumers)), a.Outbox) {
		if i := slices.IndexFunc(s.Points, func(p operate.Point) bool { return p.Known }); i >= 0 {
			first = min(first, i)
		}
	}
	return first
}

// flowChart draws what was applied, and below it what failed. It returns nil if nothing is known.
func (v *visit) flowChart(a *operate.Activity, releases []operate.Release, withLag bool, all ...*operate.Series) *chart {
	f, from := newFlow(a, all...)
	if !slices.ContainsFunc(f.applied, func(y float64) bool { return !math.IsNaN(y) }) {
		return nil
	}

	c := v.newChart(from, a.Step, len(f.applied))
	c.Label = v.s("Messages per minute. At most {0} were applied, and at most {1} failed.", v.num(f.applied.most()), v.num(f.failed.most()))

	most := roundUp(max(f.applied.most(), f.duplicates.most()))
	c.add(104, v.num(most), v.num(most/2),
		path{"f-area", f.applied.line(most, true)},
		path{"s-line", f.applied.line(most, false)},
		path{"s-dup", f.duplicates.line(most, false)})

	most = roundUp(f.failed.most())
	c.add(50, v.num(most), "",
		path{"f-wait", f.failed.bars(most)},
		path{"f-dead", f.died.bars(most)})

	if withLag {
		most = roundUpSeconds(f.lag.most())
		c.add(40, v.duration(time.Duration(most)*time.Second), "", path{"s-lag", f.lag.line(most, false)})
	}

	c.mark(releases)
	return c
}

// roundUpSeconds is roundUp for a time. It rounds a longer time up to whole minutes or hours.
func roundUpSeconds(seconds float64) float64 {
	rounded := roundUp(seconds)
	if rounded > 60 {
		rounded = 60 * roundUp(seconds/60)
	}
	if rounded > 3600 {
		rounded = 3600 * roundUp(seconds/3600)
	}
	return rounded
}

// spark draws what one consumer has applied, without axes.
func spark(a *operate.Activity, s *operate.Series) band {
	f, _ := newFlow(a, s)
	return band{Steps: len(f.applied), Paths: []path{{"s-line", f.applied.line(max(1, 1.1*f.applied.most()), false)}}}
}

// histogram counts messages by the time at which they were held.
func histogram(messages []operate.Failure, from time.Time, step time.Duration, steps int) series {
	s := make(series, steps)
	for _, m := range messages {
		if since := m.At.Sub(from); since >= 0 {
			s[min(int(since/step), steps-1)]++
		}
	}
	return s
}
