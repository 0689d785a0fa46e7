package terminal

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// This file prints the figures of the workers. A figure that nobody has
// written is "-", never 0.

func rate(perMinute *float64) string {
	switch {
	case perMinute == nil:
		return "-"
	case *perMinute > 0 && *perMinute < 10:
		return fmt.Sprintf("%.1f", *perMinute)
	}
	return fmt.Sprintf("%.0f", *perMinute)
}

func lag(s *operate.Seconds) string {
	if s == nil {
		return "-"
	}
	d := time.Duration(*s)
	if d < 10*time.Second {
		return fmt.Sprintf("%.1fs", d.Seconds())
	}
	return words.Duration(d)
}

// figureCells returns the columns WORKERS, PER MIN and LAG.
func figureCells(f *operate.Figures) []string {
	if f == nil || f.Running == 0 {
		return []string{"-", "-", "-"}
	}
	return []string{fmt.Sprint(f.Running), rate(f.PerMinute), lag(f.Lag)}
}

// figureNotes returns the notes after a name in the overview: the releases that run, the
// problems of unhealthy workers, and slow tenants.
func figureNotes(f *operate.Figures) (notes string) {
	if f == nil {
		return ""
	}
	var releases, problems []string
	unhealthy := 0
	for _, w := range f.Workers[:f.Running] {
		if w.Release != "" && !slices.Contains(releases, w.Release) {
			releases = append(releases, w.Release)
		}
		if w.State == operate.WorkerUnhealthy {
			unhealthy, problems = unhealthy+1, append(problems, w.Problems...)
		}
	}
	if len(releases) > 0 {
		notes = " (" + strings.Join(releases, ", ") + ")"
	}
	slices.Sort(problems)
	if unhealthy > 0 {
		notes += fmt.Sprintf("  %d UNHEALTHY: %s", unhealthy, strings.Join(slices.Compact(problems), "; "))
	}
	if f.SlowTenants.Count > 0 {
		notes += "  slow tenants: " + slowTenants(f)
	}
	return words.Safe(notes)
}

func slowTenants(f *operate.Figures) string {
	var names []string
	for _, name := range f.SlowTenants.Names {
		names = append(names, strconv.Quote(name))
	}
	if more := f.SlowTenants.Count - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

func (p *Printer) relaysLine(f *operate.Figures) {
	if f != nil && f.Running > 0 {
		p.Say("\nrelays: %s sent and %s failed per minute%s", rate(f.PerMinute), rate(f.FailedPerMinute), figureNotes(f))
	}
}

// addFigures adds the rates, the lag, the releases and each worker of one consumer.
func (f *fields) addFigures(now time.Time, g *operate.Figures) {
	if g == nil {
		return
	}
	if g.Running > 0 {
		f.addf("per minute", "%s applied, %s duplicates, %s failed attempts", rate(g.PerMinute), rate(g.DuplicatesPerMinute), rate(g.FailedPerMinute))
	}
	if g.Lag != nil {
		f.add("lag", lag(g.Lag))
	}
	if g.SlowTenants.Count > 0 {
		f.add("slow tenants", slowTenants(g))
	}
	for _, r := range g.Releases {
		f.addf("new release", "%s, %s", r.Name, ago(now, r.At))
	}
	for _, w := range g.Workers {
		text := fmt.Sprintf("%s on %s, release %s: %s for %s", w.ID, cmp.Or(w.Host, "an unknown host"), cmp.Or(w.Release, "unknown"), w.State, words.Age(now, w.Since.Time))
		if w.State == operate.WorkerSilent {
			text += " (killed, or cut off from the database)"
		}
		if w.PerMinute != nil {
			text += ", " + rate(w.PerMinute) + " per minute"
		}
		if w.Lag != nil {
			text += ", lag " + lag(w.Lag)
		}
		f.add("worker", strings.Join(append([]string{text}, w.Problems...), "; "))
	}
}
