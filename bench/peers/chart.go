package main

import (
	"fmt"
	"html"
	"slices"
	"strings"
)

// The chart's measures, in pixels.
const (
	chartWidth  = 760
	barsLeft    = 150 // the contestants' names are before it
	longestBar  = 550
	barHeight   = 14
	barGap      = 2
	groupGap    = 10
	headingRoom = 40
)

// The chart has no background. Its colours have a contrast of at least 3.5 to white and to
// the dark pages of GitHub.
const chartInk = "#737b85"

var barColours = []string{"#2f81d8", "#cf6a12", "#2a9468", "#a362d0"}

// chart returns an SVG of the ratios. It has a panel for each workload and number of clients,
// and in it a bar for each contestant and latency.
func (r *raceReport) chart() []byte {
	var body, description strings.Builder
	latencies := groupBy(r.Lines, func(l line) any { return l.Latency })
	colours := map[float64]string{}
	for i, lines := range latencies {
		x, colour := barsLeft+i*190, barColours[i%len(barColours)]
		colours[lines[0].Latency] = colour
		fmt.Fprintf(&body, `<rect x="%d" y="32" width="12" height="12" fill="%s"/><text x="%d" y="43">%s</text>`+"\n", x, colour, x+18, lines[0].distance())
	}
	y := 44
	for _, panel := range groupBy(r.Lines, func(l line) any { return [2]any{l.Workload, l.Clients} }) {
		heading := html.EscapeString(panel[0].task())
		fmt.Fprintf(&body, `<text x="8" y="%d" font-weight="bold">%s</text>`+"\n", y+headingRoom-12, heading)
		fmt.Fprintf(&description, "%s.\n", heading)
		y = drawPanel(&body, &description, panel, y+headingRoom, colours)
	}
	title := fmt.Sprintf("Messages a second, as a ratio to %s (medians of %d paired rounds)", reference, r.Rounds)
	if !r.Durable {
		title += ", without fsync"
	}
	return fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img" aria-labelledby="title desc" font-family="system-ui, sans-serif" font-size="13" fill="%[3]s">
<title id="title">%[4]s</title>
<desc id="desc">%[5]s</desc>
<text x="8" y="18" font-size="15" font-weight="bold">%[4]s</text>
%[6]s</svg>
`, chartWidth, y+groupGap, chartInk, title, &description, &body)
}

// drawPanel draws the bars of lines from y downwards, and returns where they end. Each panel
// has its own scale.
func drawPanel(body, description *strings.Builder, lines []line, y int, colours map[float64]string) int {
	largest := 1.0
	for _, l := range lines {
		largest = max(largest, l.Ratio)
	}
	scale, top := longestBar/largest, y
	var bars strings.Builder
	for _, group := range groupBy(lines, func(l line) any { return l.Name }) {
		fmt.Fprintf(&bars, `<text x="%d" y="%d" text-anchor="end">%s</text>`+"\n", barsLeft-8, y+len(group)*(barHeight+barGap)/2+3, group[0].Name)
		for _, l := range group {
			// The label of a short bar stands behind the reference's line, which would cross it.
			fmt.Fprintf(&bars, `<rect x="%d" y="%d" width="%.1f" height="%d" fill="%s"/><text x="%.1f" y="%d" font-size="12">%.2f</text>`+"\n",
				barsLeft, y, l.Ratio*scale, barHeight, colours[l.Latency], barsLeft+max(l.Ratio, 1)*scale+6, y+barHeight-3, l.Ratio)
			fmt.Fprintf(description, "%s, %s: %.2f.\n", l.Name, l.distance(), l.Ratio)
			y += barHeight + barGap
		}
		y += groupGap
	}
	y -= groupGap
	fmt.Fprintf(body, `<path d="M%.1f %dV%d" stroke="%s" stroke-dasharray="3 3"/>`+"\n%s", barsLeft+scale, top-4, y+2, chartInk, &bars)
	return y
}

// groupBy returns the lines that have the same key, in the order of their first appearance.
func groupBy(lines []line, key func(line) any) (groups [][]line) {
	for _, l := range lines {
		if i := slices.IndexFunc(groups, func(g []line) bool { return key(g[0]) == key(l) }); i >= 0 {
			groups[i] = append(groups[i], l)
		} else {
			groups = append(groups, []line{l})
		}
	}
	return groups
}
