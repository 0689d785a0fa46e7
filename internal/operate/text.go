package operate

import (
	"strings"
	"time"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/words"
)

// columns is the width that text is wrapped to. Names and IDs are never broken, so
// that they can be copied.
const columns = 80

// IsText reports whether p is text that can be printed without escapes.
func IsText(p []byte) bool {
	if !utf8.Valid(p) {
		return false
	}
	for i, r := range string(p) {
		switch {
		case words.Printable(r), r == '\n', r == '\t':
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
	return wrap(words.Safe(s), columns-indent, strings.Repeat(" ", indent))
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
	width := o.Columns
	if width == 0 {
		return s
	}
	width = max(width-indent, 20)
	if utf8.RuneCountInString(s) <= width {
		return s
	}
	return string([]rune(s)[:width-1]) + "…"
}

// dueText says when a message is due.
func dueText(now, due time.Time) string {
	if !due.After(now) {
		return "due now"
	}
	return "due in " + words.Duration(due.Sub(now))
}
