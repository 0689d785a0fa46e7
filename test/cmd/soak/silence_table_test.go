//go:build linux

package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// A row is the result of a scenario. Its exported fields leave the island in JSON.
type row struct {
	scenario

	Ran           bool
	Orders        int
	Lost, Doubled int // an order is also lost if work does not resume in time
	Unknown       int // charges that rightly wait for a person

	Seconds     float64 // from the moment when a working path exists, until the last late order has ended
	ExitSeconds float64 // from SIGTERM until the replica has ended
	Plain       []string

	Named       []side // by Health
	LongSilence bool   // a replica had no working path for outageTime or longer
	Troubles    []string
}

// failures has no rule for Seconds, because they depend on the machine.
func (r *row) failures() []string {
	all := slices.Clone(r.Troubles)
	if r.Lost > 0 {
		all = append(all, fmt.Sprintf("%d of %d orders are lost, or work has not resumed", r.Lost, r.Orders))
	}
	if r.Doubled > 0 {
		all = append(all, fmt.Sprintf("%d of %d orders are doubled", r.Doubled, r.Orders))
	}

	// Health need not report a connection that is replaced in time.
	mustName := r.silent != "" && (r.LongSilence || r.Seconds > promised.Seconds())
	if mustName && !slices.Contains(r.Named, r.silent) {
		all = append(all, fmt.Sprintf("Health has named %v, want %s", r.Named, r.silent))
	}
	return all
}

// table returns Markdown.
func table(rows []*row) string {
	text := "| fault | lost | doubled | seconds | `Health` named | seconds of plain clients |\n|---|--:|--:|--:|---|---|\n"
	orders := 0
	for _, r := range rows {
		text += r.line() + "\n"
		orders += r.Orders
	}
	return text + fmt.Sprintf("\n%d orders in all. Times over %.0f s are bold.\n", orders, promised.Seconds())
}

func (r *row) line() string {
	if !r.Ran {
		return "| " + r.about + " | | | not measured | | |"
	}

	lost := fmt.Sprint(r.Lost)
	if r.release.NoAsk {
		lost += fmt.Sprintf("; %d charges unknown", r.Unknown)
	}

	seconds := []string{marked(r.Seconds)}
	if r.Lost > 0 {
		seconds[0] = "**not recovered**"
	}
	if r.ExitSeconds > 0 {
		seconds = append(seconds, "it exits after "+marked(r.ExitSeconds))
	}
	seconds = append(seconds, r.Troubles...)

	var named []string
	for _, s := range r.Named {
		named = append(named, string(s))
	}

	cells := []string{
		r.about, lost, fmt.Sprint(r.Doubled), strings.Join(seconds, "; "),
		cmp.Or(strings.Join(named, ", "), "nothing"), strings.Join(r.Plain, ", "),
	}
	return "| " + strings.Join(cells, " | ") + " |"
}

func marked(seconds float64) string {
	if seconds > promised.Seconds() {
		return fmt.Sprintf("**%.0f**", seconds)
	}
	return fmt.Sprintf("%.0f", seconds)
}

func TestRowsAreJudged(t *testing.T) {
	blamesBroker := sidesIn("yekbar/outbox: relay a: a destination is unavailable: timeout")
	blamesHandler := sidesIn(`yekbar/worker: consumer "inventory": handler: broker: timeout`)

	for name, test := range map[string]struct {
		row   row
		fails bool
		shows string
	}{
		"quick":           {row{Seconds: 12}, false, "| 0 | 0 | 12 | nothing |"},
		"slow":            {row{Seconds: 61, Named: blamesBroker}, false, "| **61** | broker |"},
		"slow and mute":   {row{Seconds: 61}, true, "| **61** | nothing |"},
		"the wrong side":  {row{LongSilence: true, Named: blamesHandler}, true, "| handler |"},
		"lost":            {row{Lost: 1}, true, "| 1 | 0 | **not recovered** |"},
		"doubled":         {row{Doubled: 1}, true, "| 0 | 1 |"},
		"a replica ended": {row{Troubles: []string{"shop-1 has ended"}}, true, "shop-1 has ended"},
	} {
		r := test.row
		r.Ran = true
		r.silent = brokerSide
		if fails := len(r.failures()) > 0; fails != test.fails || !strings.Contains(r.line(), test.shows) {
			t.Errorf("%s: got %q with the failures %q, want %q and failures: %t", name, r.line(), r.failures(), test.shows, test.fails)
		}
	}
}
