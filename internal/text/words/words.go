// Package words writes numbers, times and names into sentences for operators.
package words

import (
	"fmt"
	"strings"
	"time"
)

// Quoted returns the names in quotation marks, with commas between them.
func Quoted[S ~string](names []S) string {
	var b strings.Builder
	for i, n := range names {
		if i > 0 {
			b.WriteString(", ")
		}
		fmt.Fprintf(&b, "%q", n)
	}
	return b.String()
}

// Plural returns a number with its noun.
func Plural[N int | int64](n N, one, many string) string {
	return fmt.Sprintf("%d %s", n, Form(n, one, many))
}

// Count returns a number, with a plus if there are more than were counted.
func Count(n int64, more bool) string {
	if more {
		return fmt.Sprint(n, "+")
	}
	return fmt.Sprint(n)
}

// Form returns the form of a word that goes with the number n.
func Form[N int | int64](n N, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// OrNone returns s, or a dash if s is empty.
func OrNone(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// Time returns a time in UTC.
func Time(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format("2006-01-02 15:04:05 UTC")
}

// Age returns how long before now t was.
func Age(now, t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return Duration(now.Sub(t))
}

// Duration returns a duration in one unit, rounded down.
func Duration(d time.Duration) string {
	switch {
	case d < 0:
		return "-" + Duration(d.Abs()) // -d of the least duration is negative too
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%dm", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", d/time.Hour)
	}
	return fmt.Sprintf("%dd", d/(24*time.Hour))
}
