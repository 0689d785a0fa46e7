package operate

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
)

// columns is the width that text is wrapped to. Names and IDs are never broken, so
// that they can be copied.
const columns = 80

// Safe escapes characters that could control a terminal, and also tabs and the ends
// of lines: they would let a value pass for a line of the program.
func Safe(s string) string {
	var b strings.Builder
	for i, r := range s {
		switch {
		case r == utf8.RuneError && !strings.HasPrefix(s[i:], "\uFFFD"):
			fmt.Fprintf(&b, `\x%02x`, s[i])
		case terminal.Printable(r):
			b.WriteRune(r)
		default:
			q := strconv.QuoteRuneToASCII(r)
			b.WriteString(q[1 : len(q)-1])
		}
	}
	return b.String()
}

// IsText reports whether p is text that can be printed without escapes.
func IsText(p []byte) bool {
	if !utf8.Valid(p) {
		return false
	}
	for i, r := range string(p) {
		switch {
		case terminal.Printable(r), r == '\n', r == '\t':
		case r == '\r' && i+1 < len(p) && p[i+1] == '\n':
		default:
			return false
		}
	}
	return true
}

// Wrap makes s safe to print and breaks it into lines of 80 columns. The second and
// later lines are indented.
func Wrap(s string, indent int) string {
	return wrap(Safe(s), columns-indent, strings.Repeat(" ", indent))
}

// wrap breaks s at spaces into lines of the given width. The second and later lines
// begin with indent, which doesn't count.
func wrap(s string, width int, indent string) string {
	var b strings.Builder
	line := 0
	for i, word := range strings.Fields(s) {
		n := utf8.RuneCountInString(word)
		switch {
		case i == 0:
		case line+1+n > width:
			b.WriteString("\n" + indent)
			line = 0
		default:
			b.WriteString(" ")
			line++
		}
		b.WriteString(word)
		line += n
	}
	return b.String()
}

// cut shortens a line so that it fits into the terminal beside an indent. It
// returns s unchanged if Out is not a terminal.
func (o *Operator) cut(s string, indent int) string {
	width := terminal.Columns(o.Out)
	if width == 0 {
		return s
	}
	width = max(width-indent, 20)
	if utf8.RuneCountInString(s) <= width {
		return s
	}
	return string([]rune(s)[:width-1]) + "…"
}

// quoted returns the names in quotation marks, with commas between them.
func quoted[S ~string](names []S) string {
	var b strings.Builder
	for i, n := range names {
		if i > 0 {
			b.WriteString(", ")
		}
		fmt.Fprintf(&b, "%q", n)
	}
	return b.String()
}

// plural returns a number with its noun.
func plural[N int | int64](n N, one, many string) string {
	return fmt.Sprintf("%d %s", n, Form(n, one, many))
}

// Form returns the form of a word that goes with the number n.
func Form[N int | int64](n N, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

func orNone(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// timeText returns a time in UTC.
func timeText(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format("2006-01-02 15:04:05 UTC")
}

// ageText returns how long before now t was.
func ageText(now, t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return durationText(now.Sub(t))
}

// dueText says when a message is due.
func dueText(now, due time.Time) string {
	if !due.After(now) {
		return "due now"
	}
	return "due in " + durationText(due.Sub(now))
}

// durationText returns a duration in one unit, rounded down.
func durationText(d time.Duration) string {
	switch {
	case d < 0:
		return "-" + durationText(-d)
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%dm", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", d/time.Hour)
	}
	return fmt.Sprintf("%dd", d/(24*time.Hour))
}
