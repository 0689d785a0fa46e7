package main

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestTally(t *testing.T) {
	orders := distinctOrders(rows)
	exact := map[int]int{}
	for _, o := range orders {
		exact[o.Rows[0]]++
	}
	for name, test := range map[string]struct {
		spoil         func(taken map[int]int)
		lost, doubled int
	}{
		"exact":                      {func(map[int]int) {}, 0, 0},
		"one lost":                   {func(m map[int]int) { delete(m, 7) }, 1, 0},
		"one doubled":                {func(m map[int]int) { m[rows]++ }, 0, 1},
		"one lost, another doubled":  {func(m map[int]int) { m[1], m[2] = 0, 2 }, 1, 1},
		"one three times":            {func(m map[int]int) { m[3] = 3 }, 0, 2},
		"taken for an order nowhere": {func(m map[int]int) { m[0] = 1 }, 0, 1},
	} {
		taken := maps.Clone(exact)
		test.spoil(taken)
		if lost, doubled := tally(orders, taken); lost != test.lost || doubled != test.doubled {
			t.Errorf("%s: tally counted %d lost and %d doubled orders, want %d and %d", name, lost, doubled, test.lost, test.doubled)
		}
	}
}

func TestWithCopies(t *testing.T) {
	all := withCopies(distinctOrders(100))
	count := map[string]int{}
	behind := 0
	for i, o := range all {
		count[o.ID]++
		if i > 0 && all[i-1].ID == o.ID {
			behind++
		}
	}
	if len(count) != 100 || len(all) != 110 || behind != 5 {
		t.Errorf("withCopies returned %d messages of %d orders, and %d copies follow their original; want 110, 100 and 5", len(all), len(count), behind)
	}
}

// A slow round must not change a ratio, because it slows both contestants.
func TestSummarise(t *testing.T) {
	rated := func(rates ...float64) (all []turn) {
		for _, r := range rates {
			all = append(all, turn{rate: r, cost: 1000 / r, result: result{P50: time.Millisecond}})
		}
		return all
	}
	l := summarise("x", heat{clients: 8}, map[string][]turn{"x": rated(200, 20, 100), reference: rated(100, 10, 100), unbatched: rated(50, 5, 100)})
	if l.Ratio != 2 || l.Rate != 100 || l.Low != 20 || l.High != 200 || l.P50 != 1 || l.Cost != 10 || l.CostRatio != 0.5 {
		t.Errorf("the medians are %+v, want the rate 100, its range 20 to 200, the ratio 2, the cost 10 and its ratio 0.5", l)
	}
	if l.LowRatio != 1 || l.HighRatio != 2 || l.ToUnbatched != 4 {
		t.Errorf("the medians are %+v, want ratios from 1 to 2, and 4 to yekbar", l)
	}
}

// One order is lost and another one doubled. On the hot row, a count would not show that.
func TestTallyOfEachWorkload(t *testing.T) {
	for _, w := range workloads {
		orders := w.orders("order", 50)
		orders[0].Units = orders[1].Units + 1
		takenBy := func(applied []order) map[int]int {
			taken := map[int]int{}
			for _, o := range applied {
				if len(o.Rows) != w.each || !slices.IsSorted(o.Rows) || o.Rows[w.each-1] > w.among {
					t.Errorf("%s: an order changes the rows %v, want %d of %d, sorted", w.name, o.Rows, w.each, w.among)
				}
				for _, row := range o.Rows {
					taken[row] += o.Units
				}
			}
			return taken
		}
		if lost, doubled := tally(orders, takenBy(orders)); lost+doubled > 0 {
			t.Errorf("%s: tally counted %d and %d wrong units, want none", w.name, lost, doubled)
		}
		if lost, doubled := tally(orders, takenBy(slices.Concat(orders[1:2], orders[1:]))); lost+doubled == 0 {
			t.Errorf("%s: tally missed a lost and a doubled order", w.name)
		}
	}
}

func TestChart(t *testing.T) {
	r := raceReport{Rounds: 3, Lines: []line{
		{Name: reference, Workload: "one", Ratio: 1}, {Name: "x", Workload: "one", Ratio: 2},
		{Name: reference, Workload: "one", Latency: 1, Ratio: 1}, {Name: "x", Workload: "one", Latency: 1, Ratio: 5},
	}}
	var svg struct {
		Title string `xml:"title"`
		Desc  string `xml:"desc"`
		Bars  []struct {
			Width float64 `xml:"width,attr"`
		} `xml:"rect"`
	}
	if err := xml.Unmarshal(r.chart(), &svg); err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(svg.Bars), "[{12} {12} {110} {110} {220} {550}]"; got != want {
		t.Errorf("the legend and the bars have the widths %s, want %s", got, want)
	}
	if !strings.Contains(svg.Title, "without fsync") || !strings.Contains(svg.Desc, "x, database 1 ms away: 5.00.") {
		t.Errorf("the title is %q and the description %q, want a warning about fsync, and each ratio", svg.Title, svg.Desc)
	}
}

func TestFromSavedResults(t *testing.T) {
	t.Setenv("YEKBAR_TEST_POSTGRES", "")
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"near":  `{"durable": true, "rounds": 7, "lines": [{"name": "yekbar", "workload": "one", "ratio": 1.25}, {"name": "river", "workload": "one", "ratio": 0.5}]}`,
		"far":   `{"durable": false, "rounds": 5, "lines": [{"name": "yekbar", "workload": "one", "latency_ms": 1, "ratio": 1.5}]}`,
		"kills": `{"kills": 3}`,
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var tables bytes.Buffer
	if status := run([]string{"--from", "near,far", "--only", "hand-written,yekbar", "--chart", "chart.svg"}, &tables, t.Output()); status != 0 {
		t.Fatalf("peers ended with the status %d", status)
	}
	chart, err := os.ReadFile("chart.svg")
	if err != nil {
		t.Fatal(err)
	}
	for _, shown := range []string{tables.String(), string(chart)} {
		for text, want := range map[string]bool{"1.25": true, "1.50": true, "fsync": true, "river": false} {
			if strings.Contains(shown, text) != want {
				t.Errorf("want %q shown: %v, got\n%s", text, want, shown)
			}
		}
	}
	for _, files := range []string{"near,near", "kills", "missing"} {
		if status := run([]string{"--from", files}, io.Discard, io.Discard); status != exitFailed {
			t.Errorf("peers --from %s ended with the status %d, want %d", files, status, exitFailed)
		}
	}
}

func TestWrongFlags(t *testing.T) {
	t.Setenv("YEKBAR_TEST_POSTGRES", "postgres://nowhere")
	t.Setenv("YEKBAR_TEST_NATS", "nats://nowhere")
	for _, args := range [][]string{
		{"--only", "nobody"}, {"--clients", "0"}, {"--clients", "8,"}, {"--rounds", "0"}, {"--messages", "9"}, {"--kills", "1000"}, {"more"}, {"--unknown"},
		{"--work", "none"}, {"--latency", "1"}, {"--latency", "-1ms"}, {"--kills", "1", "--latency", "1ms"}, {"--chart", "x.svg", "--only", "yekbar"},
		{"--timers", "5"}, {"--timers", "1000", "--only", "river"}, {"--timers", "1000", "--steady", "0"},
	} {
		var complaint bytes.Buffer
		if status := run(args, io.Discard, &complaint); status != exitUsage || complaint.Len() == 0 {
			t.Errorf("with the arguments %q, peers returned status %d and printed %q; want status %d and a reason", args, status, &complaint, exitUsage)
		}
	}
	if status := run([]string{"--help"}, io.Discard, io.Discard); status != 0 {
		t.Errorf("peers --help returned status %d, want 0", status)
	}
}

// A ratio is the median of the rounds' ratios, and not the ratio of the medians.
func TestTimerTable(t *testing.T) {
	others := []float64{1000, 100, 3000}
	r := timerReport{Sizes: []timerTrial{{
		Waiting: 1_000_000,
		Moves:   map[string][]float64{bySet: {4000, 200, 3000}, byCancel: others, byDelete: others, byUpdate: others},
		Late:    []float64{100, 1250, 500},
		Bursts:  []float64{900},
	}}}
	var table strings.Builder
	if err := r.markdown(&table); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"fsync", "| 1,000,000 |", "`Set` | 3,000 (200–4,000) |", "cancel and insert | 2.00 (1.00–4.00) |", "| 0.50, 1.25 |"} {
		if !strings.Contains(table.String(), want) {
			t.Errorf("the table lacks %q:\n%s", want, &table)
		}
	}
}
